"""Reads from the file system when an agent last ran, which a new process cannot know otherwise."""

import math
import os
import time

from ._outage import Evidence


def read_evidence(socket_path: str) -> Evidence:
    """The agent creates its socket when it starts, and touches SOCKET.alive every second."""
    heartbeat = socket_path + ".alive"
    folder = os.path.dirname(socket_path)
    # Agents up to v0.7.0 have no such file, but removing the socket changes its directory. Only the
    # agent's own directory counts, because one such as /tmp changes all the time.
    if os.path.basename(folder) == "peer" and not os.path.exists(heartbeat):
        heartbeat = folder
    return Evidence(since_alive=_age(heartbeat), socket_age=_age(socket_path))


def _age(path: str) -> float:
    try:
        return abs(time.time() - os.stat(path).st_mtime)  # a time far in the future is not recent
    except (OSError, ValueError):
        return math.inf
