"""The short calls: what each one sends, when it is repeated, and what it returns."""

from collections.abc import Sequence
from typing import Any
from urllib.parse import urlencode

from ._http import Request, given, milliseconds, segment
from ._peers import Instance, Member, Peer
from ._report import reportable_peer
from ._transport import Transport

MEMBERS = Request("GET", "/v1/members")


async def status(transport: Transport) -> dict[str, Any]:
    """Is never repeated, because its caller wants to know whether the agent is up."""
    return (await transport.request(Request("GET", "/v1/status"))).result()


async def members(transport: Transport) -> list[Member]:
    return members_of(await _call(transport, MEMBERS))


async def instances(transport: Transport, name: str) -> list[Instance]:
    return instances_of(await _read_catalog(transport, instances_request(name)))


async def pick(
    transport: Transport, service: str | None, count: int, tags: Sequence[str], policy: str | None, key: str | None
) -> list[Peer]:
    query = given(service=service, count=count, service_tag=tags, policy=policy, key=key)
    result = await _read_catalog(transport, Request("GET", "/v1/next?" + urlencode(query, doseq=True)))
    return [reportable_peer(peer) for peer in result["peers"]]


async def register(transport: Transport, name: str, body: dict[str, Any]) -> None:
    await _call(transport, Request("PUT", "/v1/services/" + segment(name), body))


async def deregister(transport: Transport, name: str) -> None:
    await _call(transport, Request("DELETE", "/v1/services/" + segment(name)), idempotent=False)


def registration(
    port: int,
    id: str | None,
    host: str | None,
    tags: Sequence[str],
    meta: dict[str, str] | None,
    check: dict[str, Any] | None,
    expire_after: float | None,
) -> dict[str, Any]:
    expire_after_ms = milliseconds(expire_after)
    return given(port=port, id=id, addr=host, tags=tags, meta=meta, check=check, expire_after_ms=expire_after_ms)


def instances_request(name: str) -> Request:
    return Request("GET", f"/v1/services/{segment(name)}?eligible=true", accepted_error="no-such-service")


def members_of(result: dict[str, Any]) -> list[Member]:
    found = []
    for m in result["members"]:
        host, _, port = m["addr"].rpartition(":")
        found.append(Member(m["name"], host.strip("[]"), int(port), m["state"], m["eligible"], m["tags"]))
    return found


def instances_of(result: dict[str, Any]) -> list[Instance]:
    """Also takes the problem document for an unknown service, which has no instances."""
    found = result.get("instances", [])
    return [Instance(i["node"], i["addr"], i["port"], i["id"], tuple(i["tags"]), i["meta"]) for i in found]


async def _read_catalog(transport: Transport, request: Request) -> dict[str, Any]:
    result = await _call(transport, request)
    transport.outage.record_joined()
    return result


async def _call(transport: Transport, request: Request, idempotent: bool = True) -> dict[str, Any]:
    response = await transport.ride_out(lambda deadline: transport.request(request, deadline), idempotent)
    return response.result()
