"""Measures the locks of the Python, Node and Go packages beside libraries that talk to Redis directly.

    PYTHONPATH=agent/api/python python3 testcluster/versus/python/lock.py ./peer

It needs redis-server, redis-py, go, node, and ioredis and redis-semaphore in NODE_PATH.
It prints the medians of alternating rounds.
"""

import contextlib
import json
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import peerhq
import redis

ROUNDS = 5
PROCESSES = 16
SECONDS = 2.0
WORK = 0.001  # seconds under the contended lock
VERSUS = Path(__file__).resolve().parent.parent
RUNTIMES = {
    "Python": [sys.executable, f"{VERSUS}/python/free_lock.py", "sync"],
    "asyncio": [sys.executable, f"{VERSUS}/python/free_lock.py", "asyncio"],
    "Node": ["node", f"{VERSUS}/node/free_lock.mjs"],
    "Go": ["go", "run", "-C", str(VERSUS), "./agentlock"],
}


def locker(library: str) -> Callable[[str], contextlib.AbstractContextManager[object]]:
    if library == "peerhq":
        return peerhq.Agent().lock
    client = redis.Redis.from_url(os.environ["PEER_REDIS_URL"])
    return lambda name: client.lock(name, timeout=15)


def contend(library: str, start: float) -> int:
    lock = locker(library)
    time.sleep(max(start - time.time(), 0))
    grants = 0
    while True:
        with lock("contended"):
            if time.time() > start + SECONDS:
                return grants
            grants += 1
            time.sleep(WORK)


def contended_lock(library: str) -> tuple[float, float]:
    """Returns the grants a second, and Jain's index of their fairness."""
    with multiprocessing.Pool(PROCESSES) as pool:
        grants = pool.starmap(contend, [(library, time.time() + 0.5)] * PROCESSES, chunksize=1)
    return sum(grants) / SECONDS, sum(grants) ** 2 / (PROCESSES * sum(n * n for n in grants))


def report_free_locks() -> None:
    rounds: dict[str, list[tuple[float, ...]]] = {runtime: [] for runtime in RUNTIMES}
    go_rounds: list[tuple[float, ...]] = []
    for _ in range(ROUNDS):
        for runtime, command in RUNTIMES.items():
            package, bare, direct, *go_only = json.loads(subprocess.check_output(command))
            rounds[runtime].append((package, bare, direct, package / bare))
            if go_only:
                floor, lockclient, rate = go_only
                go_rounds.append((floor, package / floor, lockclient, rate))
    print("| runtime | package | bare socket | package / bare socket | direct library |\n|---|---|---|---|---|")
    for runtime, results in rounds.items():
        *times, ratios = zip(*results, strict=True)
        package, bare, direct = map(statistics.median, times)
        ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f}..{max(ratios):.2f})"
        print(f"| {runtime} | {package:.0f} µs | {bare:.0f} µs | {ratio} | {direct:.0f} µs |")
    floor, to_floor, lockclient, rate = map(statistics.median, zip(*go_rounds, strict=True))
    print(f"\nGo: the floor takes {floor:.0f} µs, and Do {to_floor:.2f} times that.")
    print(f"lockclient takes {lockclient:.0f} µs. 32 callers of Do take {rate:.0f} locks a second.")


def report_contended_locks() -> None:
    rounds: dict[str, list[tuple[float, float]]] = {"peerhq": [], "redis-py": []}
    for _ in range(ROUNDS):
        for library, results in rounds.items():
            results.append(contended_lock(library))
    print("| library | grants a second | Jain's index |\n|---|---|---|")
    for library, results in rounds.items():
        rate, fairness = map(statistics.median, zip(*results, strict=True))
        print(f"| {library} | {rate:.0f} | {fairness:.2f} |")


@contextlib.contextmanager
def running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            time.sleep(1)
            yield
        finally:
            process.terminate()


def main(peer: str, folder: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = str(unused.getsockname()[1])
    os.environ.update(PEER_REDIS_URL=f"redis://127.0.0.1:{port}", PEER_CONFIG=os.devnull, PEER_DATA_DIR="none")
    with (
        running("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", folder),
        running(peer, "agent", "--bind=127.0.0.1:0", "--http=none", f"--socket={folder}/peer.sock"),
    ):
        os.environ["PEER_HTTP_ADDR"] = f"{folder}/peer.sock"
        report_free_locks()
        print()
        report_contended_locks()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(sys.argv[1], temporary)
