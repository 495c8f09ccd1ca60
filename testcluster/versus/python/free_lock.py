"""Times a free lock in one Python runtime, "sync" or "asyncio". lock.py runs it.

It prints a JSON array with the median microseconds of the package, a bare socket and redis-py.
The bare socket sends the same two requests as the package, without timeouts or renewals.
"""

import asyncio
import json
import os
import socket
import statistics
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any

import peerhq
import redis
import redis.asyncio

BATCHES = 15
WARM_UP = 5  # batches that do not count
BATCH_SIZE = 50
PATH = "/v1/locks/free"
OPTIONS = {"ttl_ms": 15000, "wait_ms": 60000, "resumable": True, "pid": os.getpid(), "command": "free_lock.py"}


def encode(path: str, fields: object) -> bytes:
    body = json.dumps(fields)
    headers = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    return f"POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode()


def decode(response: bytes) -> Any:
    """Parses a response, which is small enough to arrive in one read."""
    if not response.startswith(b"HTTP/1.1 200"):
        raise RuntimeError(response)
    return json.loads(response.partition(b"\r\n\r\n")[2])


async def compare(*contenders: Callable[[], Awaitable[None] | None]) -> list[float]:
    samples: list[list[float]] = [[] for _ in contenders]
    for _ in range(BATCHES):
        for contender, times in zip(contenders, samples, strict=True):
            for _ in range(BATCH_SIZE):
                began = time.perf_counter()
                pending = contender()
                if pending:
                    await pending
                times.append(time.perf_counter() - began)
    return [statistics.median(times[WARM_UP * BATCH_SIZE :]) * 1e6 for times in samples]


async def measure_sync() -> list[float]:
    agent = peerhq.Agent()
    client = redis.Redis.from_url(os.environ["PEER_REDIS_URL"])
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(os.environ["PEER_HTTP_ADDR"])

    def package() -> None:
        with agent.lock("free"):
            pass

    def bare() -> None:
        connection.sendall(encode(PATH, OPTIONS))
        grant = decode(connection.recv(4096))
        connection.sendall(encode(PATH + "/release", {"lease": grant["lease"]}))
        decode(connection.recv(4096))

    def direct() -> None:
        with client.lock("free", timeout=15):
            pass

    return await compare(package, bare, direct)


async def measure_asyncio() -> list[float]:
    agent = peerhq.AsyncAgent()
    client = redis.asyncio.Redis.from_url(os.environ["PEER_REDIS_URL"])
    reader, writer = await asyncio.open_unix_connection(os.environ["PEER_HTTP_ADDR"])

    async def package() -> None:
        async with agent.lock("free"):
            pass

    async def bare() -> None:
        writer.write(encode(PATH, OPTIONS))
        grant = decode(await reader.read(4096))
        writer.write(encode(PATH + "/release", {"lease": grant["lease"]}))
        decode(await reader.read(4096))

    async def direct() -> None:
        async with client.lock("free", timeout=15):
            pass

    return await compare(package, bare, direct)


if __name__ == "__main__":
    measure = {"sync": measure_sync, "asyncio": measure_asyncio}[sys.argv[1]]
    print(json.dumps(asyncio.run(measure())))
