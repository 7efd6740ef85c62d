"""Ends a Python process before it looks up or reaches any address but 127.0.0.1.

Python imports this file before any other code when its folder is on PYTHONPATH.
"""

import os
import sys
from typing import Any

LOOKUPS = ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr")
SENDS = ("socket.connect", "socket.sendto", "socket.sendmsg")


def stop_outside_address(event: str, args: tuple[Any, ...]) -> None:
    if event in LOOKUPS:
        host = args[0]
    elif event in SENDS and args[1] is not None:
        host = args[1][0] if isinstance(args[1], tuple) else args[1]
    else:
        return
    if host not in ("127.0.0.1", b"127.0.0.1", "localhost"):
        os.write(2, f"stopped before a connection to {host}\n".encode())
        os._exit(97)  # a client would catch an exception, and try again


sys.addaudithook(stop_outside_address)
