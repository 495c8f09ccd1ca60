"""The lock of AsyncAgent, which a thread renews, so that it survives a blocked event loop."""

import asyncio
import contextlib
import sys
from collections.abc import Callable
from typing import Any

from ._errors import log
from ._lease import Lease
from ._lost import AsyncLostEvent, follow
from ._renewer import Renewal
from ._runtime import start_task
from ._single_use import SingleUse
from ._waiter import Waiter


class AsyncLock:
    """One use of a lock: an `async with` statement, or one `acquire` and its `release`. See `AsyncAgent.lock`."""

    name: str

    fence: int
    """The fencing token, which rises with every grant. Claim your data with it before you read or write."""

    lost: asyncio.Event
    """Set when the lock is lost. Under `lead`, it is also set before the lock is released."""

    def __init__(self, waiter: Waiter) -> None:
        self.name = waiter.name
        self.lost = AsyncLostEvent()
        self._waiter = waiter
        self._use = SingleUse()
        self._lease: Lease | None = None
        self._renewal: Renewal | None = None
        self._block: _Block | None = None
        self._suspended = False

    @property
    def held(self) -> bool:
        """Whether your code may continue. It reads the clock, so it is right even after the loop was blocked."""
        lease = self._lease
        return lease is not None and lease.held and not self.lost.is_set()

    def extend(self) -> None:
        """Restarts the clock of `at_most`. Call it whenever your code has made progress.

        It sends no request, and is safe from any thread. It does nothing without a limit or after a loss.
        """
        lease = self._lease
        if lease:
            lease.extend()

    async def acquire(self) -> "AsyncLock":
        """Waits for the lock, and returns it. Without a block, a loss cancels nothing: watch `held` or `lost`."""
        self._use.claim(asyncio.current_task())
        lease = await self._waiter.acquire()
        self._lease = lease
        self.fence = lease.fence
        follow(self.lost, lease)
        loop = asyncio.get_running_loop()
        self._renewal = Renewal(lambda: self._renew(lease, loop))
        return self

    async def release(self) -> None:
        """Releases the lock, if it was acquired. Raises LockLost if it was lost meanwhile.

        It does nothing in a task whose `acquire` was refused because another task uses this object.
        """
        if self._use.was_refused(asyncio.current_task()):
            return
        lease = await self._release()
        if lease and lease.lost:
            raise lease.loss()

    async def __aenter__(self) -> "AsyncLock":
        await self.acquire()
        self._block = _Block()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, *_: object) -> None:
        if kind is GeneratorExit and self._abandoned():
            return  # the garbage collector is closing the task, which cannot await anything
        cancelled_by_loss = self._block is not None and self._block.end()
        lease = await self._release()
        interrupted = cancelled_by_loss and kind is asyncio.CancelledError
        reports_loss = kind is None or interrupted
        if lease and (lease.lost or self._suspended) and reports_loss:
            raise lease.loss() from error

    async def _release(self) -> Lease | None:
        """Returns the lease that it has released, if there was one."""
        lease = self._lease
        if not lease:
            return None
        self._lease = None
        try:
            await lease.release()
        except asyncio.CancelledError:  # anyio, and so Starlette, cancels every await of a cancelled task
            start_task(lease.release())
            raise
        finally:
            if self._renewal:
                self._renewal.end()
        if lease.lost:
            self.lost.set()
        return lease

    async def _renew(self, lease: Lease, holder: asyncio.AbstractEventLoop) -> None:
        await lease.keep(lambda: _call_in(holder, self._suspend), self._abandoned)
        if not lease.lost:
            return
        if self._abandoned():
            log.warning("stopped renewing lock %r, because its event loop was closed inside the block", self.name)
        _call_in(holder, self._report_loss)
        lease.warn_if_exceeded()

    def _abandoned(self) -> bool:
        """Reports whether the block can never continue. After a plain `acquire`, another loop may release."""
        return self._block is not None and self._block.loop.is_closed()

    def _suspend(self) -> None:
        """Stops a leader as a loss would, but only once, and not if its work has already ended."""
        if self.held:
            self._suspended = True
            self._report_loss()

    def _report_loss(self) -> None:
        if not self._lease:
            return
        self.lost.set()
        if self._block:
            self._block.cancel()


def _call_in(loop: asyncio.AbstractEventLoop, callback: Callable[[], None]) -> None:
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback)


class _Block:
    """The body of an `async with` statement in the current task, which is cancelled as by asyncio.timeout."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task
        self.loop = task.get_loop()
        self._task: asyncio.Task[Any] = task
        self._cancelled = False
        if sys.version_info >= (3, 11):
            self._earlier_cancellations = task.cancelling()

    def cancel(self) -> None:
        self._cancelled = self._task.cancel()

    def end(self) -> bool:
        """Withdraws the block's cancellation, and reports whether it was the only one."""
        if not self._cancelled:
            return False
        if sys.version_info >= (3, 11):
            return self._task.uncancel() <= self._earlier_cancellations
        return True  # Python 3.10 does not count cancellations
