"""The rules of `report`: which instance a Peer stands for, and how its outcome reaches the agent."""

import math
import weakref
from typing import Any

from ._clock import now
from ._errors import PeerError, log
from ._http import Request, given
from ._peers import Peer
from ._transport import Transport

REPORT_TIMEOUT = 0.25  # seconds; a report is only advice, so a frozen agent must not hold up the caller

# The instance of each living result of `pick`, by the object's identity. An attribute would show up
# in vars() and in pickles, and two different instances may have equal Peers.
_origins: dict[int, dict[str, Any]] = {}


def reportable_peer(fields: dict[str, Any]) -> Peer:
    """Converts one entry of /v1/next."""
    peer = Peer(fields["name"], fields["addr"], fields["port"])
    _origins[id(peer)] = given(name=peer.name, service=fields.get("service"), id=fields.get("id"))
    weakref.finalize(peer, _origins.pop, id(peer)).atexit = False
    return peer


async def report(transport: Transport, peer: Peer, ok: bool, latency: float | None) -> None:
    if not isinstance(ok, bool):
        raise TypeError(f"ok must be True or False, not {ok!r}")
    outcome = given(ok=ok, latency_ms=_latency_ms(latency))
    origin = _origins.get(id(peer))
    if not origin:
        return
    try:
        await transport.request(Request("POST", "/v1/next/report", origin | outcome), now() + REPORT_TIMEOUT)
    except (PeerError, OSError, ValueError) as error:  # the last two come from an unusable token file
        log.debug("dropped a report about %s: %s", peer.address, error)


def _latency_ms(latency: object) -> float | None:
    if latency is None:
        return None
    if not isinstance(latency, int | float):
        raise TypeError(f"latency must be a number of seconds, not {latency!r}")
    if not 0 <= latency < math.inf:
        raise ValueError(f"latency must be 0 or more seconds, not {latency!r}; measure it with time.monotonic()")
    return latency * 1000
