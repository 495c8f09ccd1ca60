"""The errors of this package, and which of the agent's problems each stands for."""

import logging
from typing import Any

log = logging.getLogger("peerhq")


class PeerError(Exception):
    """A failed call. `type` names the cause for programs, such as "no-redis"; `fix` is for people."""

    def __init__(self, detail: str = "", type: str = "", fix: str = "") -> None:
        super().__init__(detail, type, fix)  # with all arguments, so that it can be pickled
        self.type = type
        self.fix = fix

    def __str__(self) -> str:
        return f"{self.args[0]} ({self.fix})" if self.fix else str(self.args[0])


class Unavailable(PeerError):
    """The agent or Redis does not serve the call now. A later one may succeed."""


class NoPeer(PeerError):
    """No live member or instance matches."""


class LockTimeout(PeerError):
    """Others still held the lock when `wait` was over."""


class LockLost(PeerError):
    """The lock ended before its block did."""


_CLASSES: dict[str, type[PeerError]] = {
    **dict.fromkeys(["redis", "not-joined", "stopping", "too-many-leases", "too-many-streams"], Unavailable),
    **dict.fromkeys(["no-peers", "no-match", "no-owner"], NoPeer),
    **dict.fromkeys(["lock-lost", "no-such-lease"], LockLost),
    "lock-held": LockTimeout,
}


def error_of(problem: dict[str, Any]) -> PeerError:
    """Converts a problem document of the agent."""
    kind = str(problem.get("type", "bad-answer")).removeprefix("urn:peer:error:")
    fix = problem.get("fix", "")
    if kind == "lock-held":  # the agent's advice names a field and a route of HTTP
        fix = "raise wait, or leave it out to wait without a limit"
    return _CLASSES.get(kind, PeerError)(problem.get("detail", "the call was refused"), kind, fix)
