"""The lock of Agent, which a thread renews."""

import threading

from ._keeper import TICK, keeper
from ._lease import Lease
from ._lost import LostEvent, follow
from ._process import own
from ._runtime import run
from ._single_use import SingleUse
from ._uwsgi import may_fork_without_hooks
from ._waiter import Waiter

JOIN_TIMEOUT = 1.0  # seconds; a renewal ends with the release, unless the agent hangs


class Lock:
    """One use of a lock: a `with` statement, or one `acquire` and its `release`. See `Agent.lock`."""

    name: str

    fence: int
    """The fencing token, which rises with every grant. Claim your data with it before you read or write."""

    lost: threading.Event
    """Set when the lock is lost. Under `lead`, it is also set before the lock is released."""

    def __init__(self, waiter: Waiter) -> None:
        self.name = waiter.name
        self.lost = LostEvent()
        self._resigned = False
        self._suspended = False
        self._waiter = waiter
        self._use = SingleUse()
        self._lease: Lease | None = None
        self._timer: threading.Timer | None = None  # replaces the keeper, whose thread outlives the lock

    @property
    def held(self) -> bool:
        """Whether your code may continue. It reads the clock, so it is right even if no thread has run."""
        lease = self._lease
        return lease is not None and lease.held and not self.lost.is_set()

    def extend(self) -> None:
        """Restarts the clock of `at_most`. Call it whenever your code has made progress.

        It sends no request, and is safe from any thread. It does nothing without a limit or after a loss.
        """
        lease = self._lease
        if lease:
            lease.extend()

    def acquire(self) -> "Lock":
        """Waits for the lock, and returns it. Raises LockTimeout if it is still taken after `wait`."""
        self._use.claim(threading.current_thread())
        self._lease = run(self._waiter.acquire())
        self.fence = self._lease.fence
        follow(self.lost, self._lease)
        own(self)
        try:
            self._schedule_renewal(self._lease)
        except BaseException as error:  # such as gevent's Timeout, because starting a thread yields
            self.__exit__(type(error))
            raise
        return self

    def release(self) -> None:
        """Releases the lock, if it was acquired. Raises LockLost if it was lost meanwhile.

        It does nothing in a thread whose `acquire` was refused because another thread uses this object.
        """
        if not self._use.was_refused(threading.current_thread()):
            self.__exit__(None)

    def __enter__(self) -> "Lock":
        return self.acquire()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        lease = self._lease
        if not lease:
            return
        self._lease = None
        keeper().remove(self._start_renewal)
        if lease.inherited:
            self._disown()
        run(lease.release())
        if self._timer:
            self._timer.cancel()
            self._timer.join(JOIN_TIMEOUT)
        if lease.lost:
            self.lost.set()
        interrupted = lease.lost if self._resigned else self.lost.is_set()
        if interrupted and kind is None:
            raise lease.loss()

    def _resign(self) -> None:
        """Sets `lost` to stop whatever a leader has started. The release does not report that as a loss."""
        self._resigned = not self.lost.is_set()
        self.lost.set()

    def _suspend(self) -> None:
        """Tells a leader to stop, unless its work has already ended."""
        if not self._resigned:
            self._suspended = True
            self.lost.set()

    def _schedule_renewal(self, lease: Lease) -> None:
        if not may_fork_without_hooks():
            keeper().add(self._start_renewal)
            return
        timer = threading.Timer(TICK, self._renew, [lease])
        timer.name = "peerhq lock"
        timer.daemon = True
        timer.start()
        self._timer = timer

    def _start_renewal(self) -> None:
        lease = self._lease
        if not lease:
            return
        try:
            threading.Thread(target=self._renew, args=[lease], name="peerhq lock", daemon=True).start()
        except RuntimeError as error:
            lease.lose(str(error))
            self.lost.set()

    def _renew(self, lease: Lease) -> None:
        run(lease.keep(self._suspend))
        if lease.lost:
            self.lost.set()
        lease.warn_if_exceeded()

    def _disown(self) -> None:
        self._timer = None
        self.lost = threading.Event()  # another thread may have had the mutex of the old one
        self.lost.set()
