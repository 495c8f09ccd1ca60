"""What `announce` returns: a Hold, and the thread or task that keeps it."""

import asyncio
import threading
from collections.abc import Generator
from typing import Any

from ._hold import Hold
from ._runtime import run, start_task
from ._uwsgi import warn_before_unsafe_fork


class Announcement:
    """Keeps an instance in rotation until it is closed, or this process ends. See `Agent.announce`."""

    def __init__(self, hold: Hold) -> None:
        self._hold = hold
        warn_before_unsafe_fork("announce")
        run(hold.open())
        threading.Thread(target=self._keep, name="peerhq announcement", daemon=True).start()

    def close(self) -> None:
        """Removes the instance, unless another process announces it too."""
        self.__exit__(None)

    def __enter__(self) -> "Announcement":
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        run(self._hold.close(deregister=not _is_crash(kind)))

    def _keep(self) -> None:
        run(self._hold.keep())


class AsyncAnnouncement:
    """Is like Announcement, but begins when it is awaited or entered. See `AsyncAgent.announce`."""

    def __init__(self, hold: Hold) -> None:
        self._hold = hold
        self._task: asyncio.Task[None] | None = None

    async def close(self) -> None:
        """Removes the instance, unless another process announces it too."""
        await self.__aexit__(None)

    def __await__(self) -> Generator[Any, None, "AsyncAnnouncement"]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> "AsyncAnnouncement":
        if not self._task:
            await self._hold.open()
            self._task = start_task(self._hold.keep())
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._task and self._hold.is_active():
            await asyncio.shield(start_task(self._close(self._task, deregister=not _is_crash(kind))))

    async def _close(self, task: asyncio.Task[None], deregister: bool) -> None:
        await self._hold.close(deregister)
        if task.cancel():
            await asyncio.wait([task])
        self._hold.drop_connection()


def _is_crash(kind: type[BaseException] | None) -> bool:
    """SystemExit, KeyboardInterrupt and CancelledError are orderly ends."""
    return kind is not None and issubclass(kind, Exception)
