"""The rules of holding a lock: a resumable lease, its deadline, its renewal and its release."""

import functools
import math
import os
from collections.abc import Callable
from typing import Any

from ._clock import now
from ._errors import LockLost, PeerError, log
from ._http import Request, Response, given, segment
from ._limit import Limit
from ._outage import AGENT_DOWN, RETRY_PAUSE
from ._restart import RELEASE_WINDOW
from ._transport import Stopped, Transport

RELEASE_TIMEOUT = 8.0  # seconds; outlasts the 7 s for which the agent may wait for a stalled Redis
OVERLOADED = "too-many-streams"  # the agent has not executed the request
MARGIN = 0.1  # the share of the time to live that is left for stopping the critical section


@functools.lru_cache(256)  # a lock needs its path at least twice
def lock_path(name: str) -> str:
    return "/v1/locks/" + segment(name)


class Lease:
    """One grant of a lock. `sent` is when the request for it was sent."""

    def __init__(self, transport: Transport, name: str, at_least_ms: int | None, sent: float, grant: Response) -> None:
        fields = grant.result()
        if fields.get("name") != name or "lease" not in fields:
            raise grant.malformed(f"does not grant lock {name!r}")
        self.fence: int = fields["fence"]
        self.lost = False
        self._transport = transport
        self._name = name
        self._at_least_ms = at_least_ms
        self._secret = fields["lease"]
        self._ttl: float = fields["ttl_ms"] / 1000
        self._endpoint = grant.endpoint  # at any other, the agent would take this process for another user
        self._pid = os.getpid()
        self._released = False
        self._maybe_released = False
        self._reason = "it was not renewed in time"
        self._deadline = -math.inf
        self._limit: Limit | None = None
        self._exceeded: Limit | None = None  # the limit, if it caused the loss
        self._set_deadline(sent, fields)

    @property
    def held(self) -> bool:
        return not self.check_lost() and not self._released

    @property
    def inherited(self) -> bool:
        return self._pid != os.getpid()

    def check_lost(self) -> bool:
        """Updates `lost` from the clock, and returns it. A loss is final, even if a renewal then arrives."""
        if self.lost or self._released:
            return self.lost
        at = now()
        if self.inherited:
            self.lost = True
        elif self._limit and self._limit.end <= min(at, self._deadline):
            self._exceeded = self._limit
            self.lost = True
        elif at >= self._deadline:
            self.lost = True
        return self.lost

    def start_limit(self, at_most: float) -> None:
        self._limit = Limit(self._name, at_most)

    def extend(self) -> None:
        if self._limit and self.held:
            self._limit.restart()

    def warn_if_exceeded(self) -> None:
        if self._exceeded:
            self._exceeded.warn_once()

    def lose(self, reason: str) -> None:
        self._reason = reason
        self.lost = True

    def loss(self) -> LockLost:
        if self._exceeded:
            return self._exceeded.loss()
        reason = "it belongs to the parent of this forked process" if self.inherited else self._reason
        fix = "another process may have held it meanwhile: check the fence, or raise ttl"
        return LockLost(f"lock {self._name!r} was lost: {reason}", "lock-lost", fix)

    async def confirm(self) -> None:
        """Renews a grant that a busy or paused process has read late. Raises LockLost if it has expired."""
        sent = now()
        if self._deadline - sent < self._ttl / 2:
            self._set_deadline(sent, await self._call("renew", sent + self._transport.timeout))
        if not self.held:
            raise self.loss()

    async def keep(self, on_suspended: Callable[[], None], abandoned: Callable[[], bool] = lambda: False) -> None:
        """Renews the lease until it is lost or released. Once it is `abandoned`, it counts as lost.

        A leader that is suspended keeps its lease while it stops.
        """
        when_due = True  # the agent responds when the renewal is due, or at once when the lock is lost
        while self.held and not abandoned():
            sent = now()
            try:
                renewal = await self._call("renew", self._deadline, wait=when_due)
                if self.held:  # a late response revives nothing
                    self._set_deadline(sent, renewal)
                if renewal.get("suspended"):
                    on_suspended()
                when_due = True
            except Stopped:
                break
            except Exception as error:  # whatever fails, the loss must be reported
                if self._released:
                    return
                self._reason = error.args[0] if isinstance(error, PeerError) else str(error)
                if isinstance(error, LockLost):
                    break
                when_due = False
                await self._transport.runtime.sleep(max(min(RETRY_PAUSE, self._deadline - now()), 0))
        if not self._released:
            self.lost = True

    async def release(self) -> None:
        """Releases the lock, and sets `lost` if it had ended before. It may be repeated after an interruption."""
        self.check_lost()
        self._released = True
        if self.inherited:
            return
        end = now() + RELEASE_WINDOW

        def retryable(error: PeerError) -> bool:
            may_return = now() < end or self._transport.may_be_restart(error)
            return error.type in (*AGENT_DOWN, OVERLOADED) and may_return and now() < self._deadline

        try:
            await self._transport.retry(self._send_release, retryable)
        except PeerError as error:
            log.warning("failed to release lock %r, which will expire: %s", self._name, error)
        self.warn_if_exceeded()

    async def release_unused(self) -> None:
        """Frees the lock in spite of at_least, because the job has not started."""
        self._at_least_ms = 0 if self._at_least_ms else None
        await self.release()

    async def _send_release(self) -> None:
        try:
            await self._call("release", now() + RELEASE_TIMEOUT)
        except LockLost as error:
            if not self._maybe_released and not self.lost:
                self.lose(error.args[0])
        except BaseException as error:
            unsent = isinstance(error, PeerError) and error.type in ("unreachable", OVERLOADED)
            self._maybe_released = self._maybe_released or not unsent
            raise

    def _set_deadline(self, sent: float, lease: dict[str, Any]) -> None:
        written = min(sent + lease["elapsed_ms"] / 1000, now())  # the response may have been delayed since
        self._deadline = written + lease["expires_in_ms"] / 1000 - MARGIN * self._ttl

    async def _call(self, action: str, deadline: float, wait: bool | None = None) -> dict[str, Any]:
        # A restarted agent may not know at_least_ms, so each request repeats it.
        body = given(lease=self._secret, at_least_ms=self._at_least_ms, wait=wait)
        request = Request("POST", f"{lock_path(self._name)}/{action}", body)
        # A renewal that was left waiting past the limit would keep the lock for another ttl.
        stopped = self.check_lost if self._limit and action == "renew" else None
        response = await self._transport.request(request, deadline, self._endpoint, stopped=stopped)
        fields = response.result()
        if fields.get("name") != self._name or fields.get("fence") != self.fence:
            raise response.malformed(f"is not about this grant of lock {self._name!r}")
        return fields
