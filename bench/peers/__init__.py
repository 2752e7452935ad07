"""The stores that VelocityDB is compared with. Each runs in its own process.

Only stores of the same durability class are compared. interface.py defines the classes, and the
interface that every store implements.
"""
