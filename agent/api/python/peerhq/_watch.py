"""Follows a list of the agent by long polling."""

from collections.abc import Callable
from typing import Any, Generic, TypeVar

from ._clock import now
from ._errors import Unavailable, log
from ._http import Request
from ._restart import CATCH_UP_WINDOW
from ._transport import Transport

# All times are in seconds.
POLL = 30
RETRY_PAUSE = 0.25

T = TypeVar("T")


class Watch(Generic[T]):
    def __init__(self, transport: Transport, request: Request, decode: Callable[[dict[str, Any]], list[T]]) -> None:
        self._transport = transport
        self._request = request
        self._decode = decode
        self._last: list[T] | None = None
        self._index = ""
        self._agent_down = False
        self._settled_at = 0.0

    async def next(self) -> list[T]:
        """Returns the list at the first call, and afterwards waits until it differs."""
        while True:
            current = await self._poll()
            if current is None or self._may_be_incomplete(current):
                self._index = ""
            elif current != self._last:
                self._last = current
                return list(current)
            if not self._index:
                await self._transport.runtime.sleep(RETRY_PAUSE)

    def _may_be_incomplete(self, current: list[T]) -> bool:
        return now() < self._settled_at and any(entry not in current for entry in self._last or [])

    async def _poll(self) -> list[T] | None:
        request = self._request
        if self._index:
            separator = "&" if "?" in request.path else "?"
            request = request._replace(path=f"{request.path}{separator}index={self._index}&wait={POLL}s")
        try:
            response = await self._transport.request(request, now() + POLL + self._transport.timeout)
            current = self._decode(response.result())
        except Unavailable as error:
            if self._last is None and error.type != "not-joined" and not self._transport.may_be_restart(error):
                raise
            if not self._agent_down:
                log.warning("the watch will continue when the agent is back: %s", error)
            self._agent_down = True
            return None
        if self._agent_down:
            self._settled_at = now() + CATCH_UP_WINDOW
        self._agent_down = False
        self._index = response.header("x-peer-index")
        return current
