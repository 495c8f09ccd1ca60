"""The calls of the package."""

import ssl
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

from ._address import join_host_port
from ._connection import Answer
from ._errors import PeerError
from ._lock import Lock
from ._transport import Transport, segment
from ._watch import watch


@dataclass(frozen=True)
class Peer:
    """Where to reach a service on the member `name`, or that member's gossip port."""

    name: str
    host: str
    port: int

    @property
    def address(self) -> str:
        """HOST:PORT, with an IPv6 address in brackets."""
        return join_host_port(self.host, self.port)


@dataclass(frozen=True)
class Instance(Peer):
    """One copy of a service. Its `id` is unique on its host."""

    id: str
    tags: tuple[str, ...]
    meta: Mapping[str, str] = field(hash=False)


@dataclass(frozen=True)
class Member(Peer):
    """An agent of the cluster. Its `state` is alive, suspect, failed, left or unseen."""

    state: str
    eligible: bool
    tags: Mapping[str, str] = field(hash=False)


class Agent:
    """The peer agent of this host. One Agent may serve all threads, and forked children too.

    `address` is HOST:PORT, https://HOST:PORT or unix:///PATH. It defaults to PEER_HTTP_ADDR, then to
    the agent's socket, and then to its port. `token` defaults to the file PEER_HTTP_TOKEN_FILE, and
    `tls` to PEER_HTTP_CA_FILE, PEER_HTTP_CERT_FILE and PEER_HTTP_KEY_FILE. Times are in seconds.
    """

    def __init__(
        self,
        address: str | None = None,
        token: str | None = None,
        *,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10,
    ) -> None:
        self._transport = Transport(address, token, tls, timeout)

    def status(self) -> dict[str, Any]:
        """Returns the answer of /v1/status; `["verdict"]["ok"]` sums it up."""
        return self._transport.request("GET", "/v1/status").result()

    def members(self) -> list[Member]:
        """Returns all members, whatever their state."""
        return _members_of(self._transport.request("GET", "/v1/members"))

    def watch_members(self) -> Iterator[list[Member]]:
        """Yields the members now and after each change, also across a restart of the agent."""
        return watch(self._transport, "/v1/members?", _members_of)

    def next(
        self, service: str | None = None, *, tags: Sequence[str] = (), policy: str | None = None, key: str | None = None
    ) -> Peer:
        """Picks the next healthy instance that has all `tags`, or a member. Raises NoPeer if there is none."""
        query = _given(service=service, service_tag=tags, policy=policy, key=key)
        peer = self._transport.request("GET", "/v1/next?" + urlencode(query, doseq=True)).result()["peers"][0]
        return Peer(peer["name"], peer["addr"], peer["port"])

    def register(
        self,
        name: str,
        port: int,
        *,
        id: str | None = None,
        host: str | None = None,
        tags: Sequence[str] = (),
        meta: dict[str, str] | None = None,
        check: dict[str, Any] | None = None,
    ) -> None:
        """Announces an instance until `deregister`. `check` is as over HTTP: {"http": URL} or {"tcp": ADDRESS}."""
        body = _given(port=port, id=id, addr=host, tags=tags, meta=meta, check=check)
        self._transport.request("PUT", "/v1/services/" + segment(name), body).result()

    def deregister(self, name: str) -> None:
        """Removes an instance of this host, by its id or the name of its service."""
        self._transport.request("DELETE", "/v1/services/" + segment(name)).result()

    def instances(self, name: str) -> list[Instance]:
        """Returns the instances of a service that are in rotation."""
        return _instances_of(self._transport.request("GET", f"/v1/services/{segment(name)}?eligible=true"))

    def watch_instances(self, name: str) -> Iterator[list[Instance]]:
        """Yields `instances(name)` now and after each change, also across a restart of the agent."""
        return watch(self._transport, f"/v1/services/{segment(name)}?eligible=true&", _instances_of)

    def lock(
        self, name: str, wait: float | None = None, ttl: float = 15, slots: int | None = None, shared: bool = False
    ) -> Lock:
        """Returns a context manager that waits for a lock, renews it and releases it.

        It raises LockTimeout after `wait`, and LockLost at the end of a block that has lost the lock.
        `ttl` is how long a dead host keeps it. With `slots` it is a semaphore, and with `shared` a
        lock for any number of readers. It is not reentrant.
        """
        if wait is not None and not wait >= 0:
            raise ValueError("wait must be 0 or more, or None for no limit")
        return Lock(self._transport, name, wait, _given(ttl_ms=round(ttl * 1000), slots=slots, shared=shared))


def _given(**fields: object) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _members_of(answer: Answer) -> list[Member]:
    members = []
    for m in answer.result()["members"]:
        host, _, port = m["addr"].rpartition(":")
        members.append(Member(m["name"], host.strip("[]"), int(port), m["state"], m["eligible"], m["tags"]))
    return members


def _instances_of(answer: Answer) -> list[Instance]:
    try:
        found = answer.result()["instances"]
    except PeerError as error:
        if error.type == "no-such-service":
            return []
        raise
    return [Instance(i["node"], i["addr"], i["port"], i["id"], tuple(i["tags"]), i["meta"]) for i in found]
