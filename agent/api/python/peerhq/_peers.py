"""The members and instances that calls return."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from ._address import join_host_port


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
