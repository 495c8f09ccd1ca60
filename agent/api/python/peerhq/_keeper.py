"""Starts the threads that renew locks."""

import threading
import time
from collections.abc import Callable

from ._clock import now
from ._process import generation

# All times are in seconds.
TICK = 0.025  # a quarter of the shortest time to live
LINGER = 1.0


class Keeper:
    """Starts the renewal of each lock that is held for longer than a moment.

    Starting a thread for every lock would cost as much as taking the lock. A Keeper never waits for
    a mutex, because under gevent its holder may be a greenlet of the same thread.
    """

    def __init__(self) -> None:
        self.generation = generation()
        self._pending: dict[Callable[[], None], float] = {}
        self._added_at = 0.0
        self._running = threading.Lock()

    def add(self, start: Callable[[], None]) -> None:
        self._added_at = now()
        self._pending[start] = self._added_at
        if not self._running.acquire(blocking=False):
            return
        try:
            threading.Thread(target=self._run, name="peerhq keeper", daemon=True).start()
        except BaseException:
            self._running = threading.Lock()
            raise

    def remove(self, start: Callable[[], None]) -> None:
        self._pending.pop(start, None)

    def _run(self) -> None:
        while now() - self._added_at < LINGER:
            self._tick()
        self._running = threading.Lock()  # from now on, add starts another thread
        self._tick()  # for the locks that were added just before

    def _tick(self) -> None:
        time.sleep(TICK)
        for start, added_at in self._pending.copy().items():
            if now() - added_at < TICK / 2:
                continue
            claimed = self._pending.pop(start, None) is not None
            if claimed:
                start()


_keeper = Keeper()


def keeper() -> Keeper:
    """Returns the Keeper of this process. If two threads race to replace it, both Keepers work."""
    global _keeper
    if _keeper.generation != generation():
        _keeper = Keeper()
    return _keeper
