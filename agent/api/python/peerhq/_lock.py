"""A lock, held as a resumable lease that a thread renews."""

import contextlib
import logging
import math
import os
import sys
import threading
import time
from typing import Any

from ._connection import Answer, now
from ._errors import LockLost, PeerError, Unavailable
from ._keeper import keeper
from ._process import own
from ._transport import Transport, segment

# All times are in seconds.
FOREVER = 100 * 365 * 86400.0  # the agent takes no wait without a limit
RETRY_PAUSE = 0.1
RELEASE_TIMEOUT = 3.0  # covers a restart of the agent
MARGIN = 0.1  # the share of the time to live that is left for stopping the work

log = logging.getLogger("peerhq")


class Lock:
    """One wait for a lock and its hold, for one `with` statement. See `Agent.lock`."""

    fence: int
    """The fencing token, which rises with every grant. Pass it to whatever the work writes to."""

    lost: threading.Event
    """Set when the lock is lost."""

    def __init__(self, transport: Transport, name: str, wait: float | None, options: dict[str, Any]) -> None:
        self.lost = threading.Event()
        self._transport = transport
        self._name = name
        self._path = "/v1/locks/" + segment(name)
        self._wait = FOREVER if wait is None else min(wait, FOREVER)
        self._options = options
        self._entered = threading.Lock()
        self._deadline = -math.inf
        self._exited = False
        self._pid = 0
        self._reason = "it was not renewed in time"

    @property
    def held(self) -> bool:
        """Whether the work may go on. It reads the clock, so it is right even if no thread has run."""
        return self._pid == os.getpid() and now() < self._deadline and not self._exited and not self.lost.is_set()

    def __enter__(self) -> "Lock":
        if not self._entered.acquire(blocking=False):
            raise RuntimeError("call agent.lock() again for each with statement")
        self._acquire()
        if not self.held:  # this process was paused while the grant arrived
            self._release()
            raise self._loss()
        own(self)
        keeper().add(self._start_renewal)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not self.held:
            self.lost.set()
        self._exited = True
        keeper().remove(self._start_renewal)
        if self._pid == os.getpid():
            self._release()
        if self.lost.is_set() and kind is None:
            raise self._loss()

    def _start_renewal(self) -> None:
        try:
            threading.Thread(target=self._renew_until_the_end, name="peerhq lock", daemon=True).start()
        except RuntimeError as error:
            self._reason = str(error)
            self.lost.set()

    def _disown(self) -> None:
        self._reason = "it belongs to the parent of this forked process"
        self.lost = threading.Event()  # another thread may have had the mutex of the old one
        self.lost.set()

    def _loss(self) -> LockLost:
        fix = "another process may have worked meanwhile: check the fence, or raise ttl"
        return LockLost(f"lock {self._name!r} was lost: {self._reason}", "lock-lost", fix)

    def _acquire(self) -> None:
        end = now() + self._wait
        request = {**self._options, "resumable": True, "pid": os.getpid(), "command": os.path.basename(sys.argv[0])}
        restarting = False
        while True:
            sent = now()
            request["wait_ms"] = math.ceil(max(end - sent, 0) * 1000)
            try:
                deadline = end + self._transport.timeout
                answer = self._transport.request("POST", self._path, request, deadline=deadline, undo=self._undo)
                self._extend(sent, self._accept(answer))
                return
            except Unavailable as error:
                ended = error.type in ("cut", "stopping")
                still_away = restarting and error.type == "unreachable"
                if not (ended or still_away) or now() >= end:
                    raise
                if not restarting:
                    log.warning("the wait for lock %r goes on when the agent is back: %s", self._name, error)
                restarting = True
            time.sleep(RETRY_PAUSE)

    def _accept(self, answer: Answer) -> dict[str, Any]:
        grant = answer.result()
        if grant.get("name") != self._name:
            raise Unavailable(f"the response does not grant lock {self._name!r}", "bad-answer", "see `peer status`")
        self._pid = os.getpid()
        self.fence = grant["fence"]
        self._lease = grant["lease"]
        self._endpoint = answer.endpoint  # at any other, the agent would take this for another user
        return grant

    def _undo(self, answer: Answer) -> None:
        with contextlib.suppress(PeerError):
            self._accept(answer)
            self._release()

    def _extend(self, sent: float, lease: dict[str, Any]) -> None:
        written = min(sent + lease["elapsed_ms"] / 1000, now())  # the answer may have been delayed since
        self._deadline = written + (lease["expires_in_ms"] - MARGIN * lease["ttl_ms"]) / 1000

    def _call(self, action: str, deadline: float, **fields: bool) -> dict[str, Any]:
        body = {"lease": self._lease, **fields}
        return self._transport.request(
            "POST", f"{self._path}/{action}", body, deadline=deadline, via=self._endpoint
        ).result()

    def _renew_until_the_end(self) -> None:
        when_due = True  # the agent answers when the renewal is due, or at once when the lock is lost
        while self.held:
            sent = now()
            try:
                lease = self._call("renew", self._deadline, wait=when_due)
            except Exception as error:  # whatever fails, the loss must be reported
                self._reason = error.args[0] if isinstance(error, PeerError) else str(error)
                if isinstance(error, LockLost):
                    break
                when_due = False
                time.sleep(max(min(RETRY_PAUSE, self._deadline - now()), 0))
                continue
            when_due = True
            if self.held:  # a late answer revives nothing
                self._extend(sent, lease)
        if not self._exited:
            self.lost.set()

    def _release(self) -> None:
        end = now() + RELEASE_TIMEOUT
        maybe_released = False
        while True:
            try:
                self._call("release", end)
            except LockLost as error:
                if not maybe_released and not self.lost.is_set():
                    self._reason = error.args[0]
                    self.lost.set()
            except PeerError as error:
                maybe_released = maybe_released or error.type != "unreachable"
                if error.type in ("cut", "stopping", "unreachable") and now() < min(end, self._deadline):
                    time.sleep(RETRY_PAUSE)
                    continue
                log.warning("failed to release lock %r, which will expire: %s", self._name, error)
            return
