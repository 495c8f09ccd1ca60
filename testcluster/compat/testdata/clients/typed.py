"""Uses every released name of peerhq with its released type. It is type-checked, and never run."""

import asyncio
import ssl
import threading
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any

from peerhq import Agent, Instance, Lock, LockLost, LockTimeout, Member, NoPeer, Peer, PeerError, Unavailable
from peerhq import Announcement, AsyncAgent, AsyncAnnouncement, AsyncLock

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


# v0.7.0


def pick(text: str | None, tags: Sequence[str]) -> list[Peer]:
    Agent().close()
    with Agent() as agent:
        agent.watch_members().close()
        agent.watch_instances("web").close()
        return agent.pick(text, 2, tags=tags, policy=text, key=text)


def announce(agent: Agent, text: str | None, tags: Sequence[str], seconds: float | None) -> Announcement:
    agent.register("web", 80, expire_after=seconds)
    agent.announce("web", 80).close()
    with agent.announce("web", 80, id=text, host=text, tags=tags, meta={}, check={}, expire_after=seconds) as announced:
        return announced


def lead(agent: Agent, work: Callable[[Lock], object], stop: threading.Event | None, seconds: float | None) -> str:
    agent.lead("outbox", work, ttl=1.5, stop=stop)
    lock: Lock = agent.lock("report", at_least=seconds).acquire()
    lock.release()
    return lock.name


async def read_async(text: str | None, tls: ssl.SSLContext | None) -> tuple[dict[str, Any], list[Member], list[Instance]]:
    await AsyncAgent().close()
    async with AsyncAgent(address=text, token=text, tls=tls, timeout=1.5) as agent:
        return await agent.status(), await agent.members(), await agent.instances("web")


def watch_async(agent: AsyncAgent) -> tuple[AsyncGenerator[list[Member], None], AsyncGenerator[list[Instance], None]]:
    return agent.watch_members(), agent.watch_instances("web")


async def select_async(agent: AsyncAgent, text: str | None, tags: Sequence[str]) -> tuple[Peer, list[Peer]]:
    one = await agent.next(text, tags=tags, policy=text, key=text)
    return one, await agent.pick(text, 2, tags=tags, policy=text, key=text)


async def announce_async(agent: AsyncAgent, text: str | None, seconds: float | None) -> AsyncAnnouncement:
    await agent.register("web", 80, id=text, host=text, tags=[], meta={}, check={}, expire_after=seconds)
    await agent.deregister("web")
    first = await agent.announce("web", 80, id=text, host=text, tags=[], meta={}, check={}, expire_after=seconds)
    await first.close()
    async with agent.announce("web", 80) as second:
        return second


async def hold_async(
    agent: AsyncAgent, work: Callable[[AsyncLock], Awaitable[object]], seconds: float | None, slots: int | None
) -> tuple[str, int, bool, asyncio.Event]:
    await agent.lead("outbox", work, ttl=1.5)
    lock: AsyncLock = await agent.lock("report", seconds, 1.5, slots, True, at_least=seconds).acquire()
    await lock.release()
    async with agent.lock("report") as held:
        return held.name, held.fence, held.held, held.lost


# v0.8.0


async def announce_optionally(required: bool) -> tuple[Announcement, AsyncAnnouncement]:
    return Agent().announce("web", 80, required=required), await AsyncAgent().announce("web", 80, required=required)


# v0.9.0


async def report_outcome(peer: Peer, ok: bool, latency: float | None) -> None:
    Agent().report(peer, ok=ok, latency=latency)
    await AsyncAgent().report(peer, ok=ok, latency=latency)


async def limit_time(at_most: float | None, work: Callable[[AsyncLock], Awaitable[object]]) -> None:
    Agent().lock("report", at_most=at_most).extend()
    Agent().lead("report", Lock.extend, at_most=at_most)
    AsyncAgent().lock("report", at_most=at_most).extend()
    await AsyncAgent().lead("report", work, at_most=at_most)
