"""Runs the check of earlier releases' data, and accepts one intended difference.

The check requires every feature of a recorded handshake. Servers must not list `mailbox_queries`,
because it makes TLS clients of 0.2.0 send plaintext (docs/internals/wire-protocol.md).
"""

import re
import subprocess
import sys

INTENDED = re.compile(
    r"e8932e9/conversation: request \d+, HELLO: "
    r"features that the server no longer offers: \['mailbox_queries'\]"
)


def main() -> int:
    check = subprocess.run([sys.executable, *sys.argv[1:]], stdout=subprocess.PIPE, text=True)
    print(check.stdout, end="")
    intended = sum(bool(INTENDED.fullmatch(line)) for line in check.stdout.splitlines())
    if intended and check.stdout.endswith(f" checks, {intended} faults\n"):
        print(
            f"Accepted these {intended} faults: mailbox_queries is withheld to protect TLS clients."
        )
        return 0
    return check.returncode


if __name__ == "__main__":
    sys.exit(main())
