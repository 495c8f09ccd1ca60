"""The rules of `lead`: which failures it outlasts, what it logs, and how long it pauses."""

import asyncio
import inspect

from ._clock import now
from ._errors import LockLost, PeerError, log

# All times are in seconds.
RETRY_PAUSE = 0.5
FIRST_BACKOFF = 1.0
MAX_BACKOFF = 30.0  # a leadership that lasts this long also resets the backoff

FAILURES = (Exception, asyncio.CancelledError)
"""What `lead` outlasts. A leader raises CancelledError if it awaits a task that was cancelled.

Any other BaseException, such as SystemExit or gevent's GreenletExit, is a request to stop.
"""


def refuse_generator(work: object) -> None:
    """Checks the function of `lead`, or its result."""
    is_function = inspect.isgeneratorfunction(work) or inspect.isasyncgenfunction(work)
    if is_function or inspect.isgenerator(work) or inspect.isasyncgen(work):
        raise TypeError("work is a generator, whose body lead would never run: iterate over it in a plain function")


class Campaign:
    def __init__(self, name: str) -> None:
        self._name = name
        self._leading_since: float | None = None
        self._backoff = FIRST_BACKOFF
        self._logged = ""

    def won(self) -> None:
        self._leading_since = now()
        self._logged = ""

    def pause_after(self, error: BaseException, suspended: bool) -> float:
        """Logs a failure, and returns the pause before the next attempt. Raises it if the arguments are wrong."""
        if self._leading_since is None:
            return self._pause_after_request(error)
        if suspended and isinstance(error, LockLost | asyncio.CancelledError):
            self._leading_since = None
            log.warning("the election %r is suspended; waiting until it is resumed", self._name)
            return 0
        if now() - self._leading_since > MAX_BACKOFF:
            self._backoff = FIRST_BACKOFF
        self._leading_since = None
        pause = self._backoff
        self._backoff = min(2 * pause, MAX_BACKOFF)
        if isinstance(error, LockLost):
            log.warning("leadership of %r lost; campaigning again in %g s: %s", self._name, pause, error)
        else:
            log.error("the leader of %r failed; campaigning again in %g s", self._name, pause, exc_info=error)
        return pause

    def _pause_after_request(self, error: BaseException) -> float:
        reason = error.type if isinstance(error, PeerError) else str(error)
        if reason == "bad-request":
            raise error
        if reason != self._logged:
            log.warning("failed to campaign for %r; retrying: %s", self._name, error)
        self._logged = reason
        return RETRY_PAUSE
