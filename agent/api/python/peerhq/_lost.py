"""The `lost` events of the two locks.

The thread or task that sets them cannot run while the process is blocked, so they also read the clock.
"""

import asyncio
import threading
from typing import Literal

from ._lease import Lease


class LostEvent(threading.Event):
    _lease: Lease | None = None

    def is_set(self) -> bool:
        return super().is_set() or _is_lost(self._lease)

    def wait(self, timeout: float | None = None) -> bool:
        return self.is_set() or super().wait(timeout) or self.is_set()


class AsyncLostEvent(asyncio.Event):
    _lease: Lease | None = None

    def is_set(self) -> bool:
        """Wakes no task, so that other threads may call it."""
        return super().is_set() or _is_lost(self._lease)

    async def wait(self) -> Literal[True]:
        return self.is_set() or await super().wait()


def follow(event: threading.Event | asyncio.Event, lease: Lease) -> None:
    """Ties a lock's event to its lease, unless the application has replaced the event with its own."""
    if isinstance(event, LostEvent | AsyncLostEvent):
        event._lease = lease


def _is_lost(lease: Lease | None) -> bool:
    return lease is not None and lease.check_lost()
