"""Keeps a process from using what another process has created.

Some servers, such as uWSGI, fork without running Python's hooks. Safety therefore rests on comparing
process ids, and the hook only makes a child let go of its parent's resources sooner.
"""

import os
import socket
import threading
import weakref
from typing import Protocol


class Resource(Protocol):
    def _disown(self) -> None:
        """Drops a forked child's copy, without affecting the parent."""


_resources: dict[int, weakref.WeakSet[Resource]] = {}  # by the id of the process that owns them


def generation() -> object:
    """Returns a value that changes after a fork, and after gevent patches the standard library.

    A socket, mutex or thread of another generation must not be used. Under gevent, each native thread
    is a generation, because sockets and greenlets work only in the thread that created them.
    """
    return os.getpid(), socket.socket, threading.get_native_id() if under_gevent() else None


def under_gevent() -> bool:
    return socket.socket.__module__.startswith("gevent")


def own(resource: Resource) -> None:
    """Records that resource belongs to this process."""
    pid = os.getpid()
    if pid not in _resources:
        _resources.setdefault(pid, weakref.WeakSet())
        _disown_inherited()
    _resources[pid].add(resource)


def _disown_inherited() -> None:
    for pid in set(_resources) - {os.getpid()}:
        for resource in list(_resources.pop(pid, ())):
            resource._disown()


if os.name == "posix":
    os.register_at_fork(after_in_child=_disown_inherited)
