"""Follows a list of the agent by long polling."""

import logging
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from ._connection import Answer, now
from ._errors import Unavailable
from ._transport import Transport

# All times are in seconds.
POLL = 30
RETRY_PAUSE = 0.25
SETTLE = 3.0  # a restarted agent may need this long to know all members

T = TypeVar("T")


def watch(transport: Transport, path: str, decode: Callable[[Answer], list[T]]) -> Iterator[list[T]]:
    """Yields the list at path, which ends in ? or &, and then each one that differs."""
    last: list[T] | None = None
    index = None
    away = False
    settled_at = 0.0
    while True:
        try:
            query = f"index={index}&wait={POLL}s" if index else ""
            answer = transport.request("GET", path + query, deadline=now() + POLL + transport.timeout)
            current = decode(answer)
        except Unavailable as error:
            if last is None and error.type != "not-joined":
                raise
            if not away:
                logging.getLogger("peerhq").warning("the watch goes on when the agent is back: %s", error)
            away = True
            index = None
        else:
            if away:
                settled_at = now() + SETTLE
            away = False
            incomplete = now() < settled_at and any(entry not in current for entry in last or [])
            index = None if incomplete else answer.header("x-peer-index")
            if not incomplete and current != last:
                last = current
                yield list(current)
        if not index:
            time.sleep(RETRY_PAUSE)
