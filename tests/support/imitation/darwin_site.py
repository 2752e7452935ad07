"""As sitecustomize.py in a copy of the tree, it shows that tree the standard library of macOS."""

import fcntl
import os
import select
import socket
import sys

ROOT = os.path.dirname(__file__) + os.sep
LINUX_ONLY = {
    os: "O_PATH O_TMPFILE eventfd fdatasync memfd_create pipe2 posix_fadvise posix_fallocate "
    "sched_getaffinity sched_setaffinity",
    select: "POLLRDHUP",
    socket: "MSG_CMSG_CLOEXEC SO_PEERCRED TCP_INFO TCP_KEEPIDLE TCP_QUICKACK TCP_USER_TIMEOUT",
}


def attribute_of_sys(name: str) -> str:
    """The platform is "darwin" only in this tree, since other packages were built for Linux."""
    if name != "platform":
        raise AttributeError(f"module 'sys' has no attribute {name!r}")
    return "darwin" if sys._getframe(1).f_code.co_filename.startswith(ROOT) else "linux"


del sys.platform
sys.__getattr__ = attribute_of_sys
fcntl.F_GETPATH, fcntl.F_FULLFSYNC = 50, 51
os.process_cpu_count = os.cpu_count  # on Linux, it calls sched_getaffinity
socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
for module, names in LINUX_ONLY.items():
    for name in names.split():
        vars(module).pop(name, None)
        if name in getattr(module, "__all__", ()):
            module.__all__.remove(name)
