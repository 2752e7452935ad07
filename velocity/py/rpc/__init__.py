"""Method calls as data: how handles encode them, and how they are executed. It has no sockets.

Cluster nodes apply their stored Raft log with this code, so a call's meaning must never change.
"""
