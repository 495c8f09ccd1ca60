"""Uses every released name of peerhq with its released type. It is type-checked, and never run."""

import ssl
import threading
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from peerhq import Agent, Instance, Lock, LockLost, LockTimeout, Member, NoPeer, Peer, PeerError, Unavailable

# v0.6.0


def connect(text: str | None, tls: ssl.SSLContext | None, timeout: float) -> list[Agent]:
    return [Agent(), Agent(address=text, token=text, tls=tls, timeout=timeout)]


def read(agent: Agent, name: str) -> tuple[dict[str, Any], list[Member], list[Instance]]:
    return agent.status(), agent.members(), agent.instances(name)


def watch(agent: Agent, name: str) -> tuple[Iterator[list[Member]], Iterator[list[Instance]]]:
    return agent.watch_members(), agent.watch_instances(name)


def select(agent: Agent, text: str | None, tags: Sequence[str]) -> Peer:
    return agent.next(text, tags=tags, policy=text, key=text)


def register(
    agent: Agent, text: str | None, tags: Sequence[str], meta: dict[str, str] | None, check: dict[str, Any] | None
) -> None:
    agent.register("web", 80, id=text, host=text, tags=tags, meta=meta, check=check)
    agent.deregister("web")


def hold(agent: Agent, wait: float | None, ttl: float, slots: int | None, shared: bool) -> Lock:
    lock: Lock = agent.lock("report", wait, ttl, slots, shared)
    with lock as held:
        return held


def lock_fields(lock: Lock) -> tuple[int, bool, threading.Event]:
    return lock.fence, lock.held, lock.lost


def peer_fields(peer: Peer) -> tuple[str, str, int, str]:
    return peer.name, peer.host, peer.port, peer.address


def instance_fields(instance: Instance) -> tuple[str, tuple[str, ...], Mapping[str, str]]:
    return instance.id, instance.tags, instance.meta


def member_fields(member: Member) -> tuple[str, bool, Mapping[str, str]]:
    return member.state, member.eligible, member.tags


def error_fields(error: PeerError) -> tuple[str, str]:
    return error.type, error.fix


def build_peers(text: str, tags: tuple[str, ...], pairs: Mapping[str, str]) -> list[Peer]:
    return [Peer(text, text, 80), Instance(text, text, 80, text, tags, pairs), Member(text, text, 80, text, True, pairs)]


def build_errors(text: str) -> list[PeerError]:
    return [cls(text, text, text) for cls in (PeerError, Unavailable, NoPeer, LockTimeout, LockLost)]
