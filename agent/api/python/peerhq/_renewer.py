"""Runs the renewals of AsyncAgent's locks in a thread, where a blocked event loop cannot delay them."""

import asyncio
import functools
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from ._errors import log
from ._keeper import TICK, keeper
from ._process import generation, under_gevent
from ._runtime import start_task
from ._uwsgi import may_fork_without_hooks

Renew = Callable[[], Coroutine[Any, Any, None]]


class Renewal:
    """Calls `renew` if its lock is held for longer than a moment. `renew` returns when the lease ends."""

    def __init__(self, renew: Renew) -> None:
        self._renew = renew
        self._holder = asyncio.get_running_loop()
        self._local: asyncio.Handle | asyncio.Task[None] | None = None
        # gevent's threads cannot run a second event loop, and uWSGI's fork must find no thread.
        threaded = not under_gevent() and not may_fork_without_hooks()
        if not threaded or not _try_thread(lambda: keeper().add(self._start_in_thread)):
            self._local = self._holder.call_later(TICK, self._start_locally)

    def end(self) -> None:
        keeper().remove(self._start_in_thread)
        if self._local:
            self._local.cancel()

    def _start_in_thread(self) -> None:
        if not _try_thread(lambda: _renewer().add(self._renew)) and not self._holder.is_closed():
            self._holder.call_soon_threadsafe(self._start_locally)

    def _start_locally(self) -> None:
        self._local = start_task(self._renew())


def _try_thread(start: Callable[[], None]) -> bool:
    try:
        start()
    except Exception as error:
        _warn_once(str(error))
        return False
    return True


@functools.lru_cache(8)
def _warn_once(reason: str) -> None:
    log.warning("failed to start a thread, so a lock is not renewed while the event loop is blocked: %s", reason)


class Renewer:
    """One thread with an event loop of its own, which runs only while there is something to renew."""

    def __init__(self) -> None:
        self.generation = generation()
        self._mutex = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._renewals = 0

    def add(self, renew: Renew) -> None:
        with self._mutex:
            self._loop = self._loop or _start_loop()
            self._renewals += 1
            self._loop.call_soon_threadsafe(start_task, self._run(renew))

    async def _run(self, renew: Renew) -> None:
        await renew()
        with self._mutex:
            self._renewals -= 1
            if not self._renewals:
                self._loop = None
                asyncio.get_running_loop().stop()


def _start_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.SelectorEventLoop()

    def run() -> None:
        loop.run_forever()
        loop.run_until_complete(asyncio.sleep(0))  # runs the last task's callbacks
        loop.close()

    try:
        threading.Thread(target=run, name="peerhq renewer", daemon=True).start()
    except BaseException:
        loop.close()
        raise
    return loop


_current = Renewer()


def _renewer() -> Renewer:
    """Returns the Renewer of this process. If two threads race to replace it, both Renewers work."""
    global _current
    if _current.generation != generation():
        _current = Renewer()
    return _current
