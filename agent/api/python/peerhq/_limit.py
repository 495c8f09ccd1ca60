"""The rules of `at_most`: how long the application may hold a lock without calling `extend`."""

import threading

from ._clock import now
from ._errors import LockLost, log


def check_at_most(at_most: object) -> None:
    if at_most is None:
        return
    message = f"at_most must be a positive number of seconds, or None for no limit, not {at_most!r}"
    if isinstance(at_most, bool) or not isinstance(at_most, int | float):
        raise TypeError(message)
    if not at_most > 0:
        raise ValueError(message)


class Limit:
    """The clock of one grant. It starts when it is created."""

    def __init__(self, name: str, at_most: float) -> None:
        self.end = now() + at_most
        self._name = name
        self._at_most = at_most
        self._warned = threading.Lock()  # an atomic flag, which nobody waits for

    def restart(self) -> None:
        self.end = now() + self._at_most

    def loss(self) -> LockLost:
        detail = f"lock {self._name!r} was lost: it was held for longer than at_most ({self._at_most:g} s)"
        fix = "find out where your code hangs; if it is only slow, call extend() as it makes progress, or raise at_most"
        return LockLost(detail, "lock-lost", fix)

    def warn_once(self) -> None:
        """Logs the loss, because hung code will never see it."""
        if self._warned.acquire(blocking=False):
            log.warning("%s", self.loss())
