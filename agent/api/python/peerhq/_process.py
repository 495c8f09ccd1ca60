"""Keeps a process from using what another process has created.

Some servers, such as uWSGI, fork without running Python's hooks. Safety therefore rests on comparing
process ids, and the hook only makes a child let go of its parent's resources sooner.
"""

import os
import socket
import weakref
from typing import Protocol


class Resource(Protocol):
    def _disown(self) -> None:
        """Drops a forked child's copy, without affecting the parent."""


_resources: dict[int, weakref.WeakSet[Resource]] = {}  # by the id of the process that owns them


def generation() -> object:
    """Returns a value that changes after a fork, and after gevent patches the standard library.

    A socket, mutex or thread of an earlier generation must not be used.
    """
    return os.getpid(), socket.socket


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
