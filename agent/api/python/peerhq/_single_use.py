"""Each lock object serves one acquisition."""

import threading
import weakref


class SingleUse:
    """Admits the first caller. A caller is a thread or a task."""

    def __init__(self) -> None:
        self._claimed = threading.Lock()  # an atomic flag, which nobody waits for
        self._first: object = None
        self._refused: weakref.WeakSet[object] = weakref.WeakSet()

    def claim(self, caller: object) -> None:
        if self._claimed.acquire(blocking=False):
            self._first = caller
            return
        if caller is not self._first:
            self._refused.add(caller)
        raise RuntimeError("call agent.lock() again for each with statement or acquire()")

    def was_refused(self, caller: object) -> bool:
        """Reports whether the caller's release, as in a `finally`, would end another caller's hold."""
        return caller in self._refused
