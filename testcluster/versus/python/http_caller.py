"""Sends GETs with the library in its first argument. adapters.py runs it, and describes the other arguments."""

import asyncio
import sys
import threading
import time
from collections.abc import Callable
from urllib.parse import urlsplit
from urllib.request import urlopen

import httpx
import requests
from peerhq import Agent, AsyncAgent
from peerhq.httpx import AsyncServiceTransport, ServiceTransport
from peerhq.requests import ServiceAdapter

TIMEOUT = 2
WARM_UP_CALLS = 20
LIBRARY, VARIANT, TARGET, IN_FLIGHT = sys.argv[1:]
_, HOST, PATH, _, _ = urlsplit(TARGET)

agent = Agent()
stop = threading.Event()
outcomes: list[bool] = []


def get_from(address: str, path: str) -> None:
    with urlopen(f"http://{address}{path}", timeout=TIMEOUT) as response:
        response.read()


def pick_loop(path: str) -> None:
    for peer in agent.pick(HOST):
        start = time.monotonic()
        try:
            get_from(peer.address, path)
        except OSError:
            agent.report(peer, ok=False)
        else:
            agent.report(peer, ok=True, latency=time.monotonic() - start)
            return
    raise OSError("every instance failed")


def new_get() -> Callable[[str], object]:
    if LIBRARY == "urllib":
        return pick_loop if VARIANT == "pick" else lambda path: get_from(HOST, path)
    if LIBRARY == "httpx":
        client = httpx.Client(transport=ServiceTransport(agent, HOST) if VARIANT == "adapter" else None)
        return lambda path: client.get(f"http://{HOST}{path}", timeout=TIMEOUT).raise_for_status()
    session = requests.Session()
    if VARIANT == "adapter":
        session.mount(f"http://{HOST}/", ServiceAdapter(agent, HOST))
    return lambda path: session.get(f"http://{HOST}{path}", timeout=TIMEOUT).raise_for_status()


def run_threads() -> None:
    get = new_get()

    def keep_calling() -> None:
        while not stop.is_set():
            try:
                get(PATH)
                outcomes.append(True)
            except Exception:
                outcomes.append(False)
                time.sleep(1)

    for _ in range(WARM_UP_CALLS):
        get("/0")
    print("ready", flush=True)
    threads = [threading.Thread(target=keep_calling) for _ in range(int(IN_FLIGHT))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


async def run_tasks() -> None:
    transport = AsyncServiceTransport(AsyncAgent(), HOST) if VARIANT == "adapter" else None
    client = httpx.AsyncClient(transport=transport, timeout=TIMEOUT)

    async def keep_calling() -> None:
        while not stop.is_set():
            try:
                (await client.get(TARGET)).raise_for_status()
                outcomes.append(True)
            except httpx.HTTPError:
                outcomes.append(False)
                await asyncio.sleep(1)

    for _ in range(WARM_UP_CALLS):
        await client.get(f"http://{HOST}/0")
    print("ready", flush=True)
    await asyncio.gather(*(keep_calling() for _ in range(int(IN_FLIGHT))))


def stop_at_input() -> None:
    sys.stdin.readline()
    stop.set()


threading.Thread(target=stop_at_input, daemon=True).start()
if LIBRARY == "asyncio":
    asyncio.run(run_tasks())
else:
    run_threads()
print(len(outcomes), outcomes.count(False), flush=True)
sys.stdin.read()
