"""Measures the Python client's lock beside redis-py's Lock, both with their defaults.

    PYTHONPATH=agent/api/python python3 testcluster/versus/python/lock.py ./peer

It needs redis-server and redis-py, and prints the medians of alternating rounds.
"""

import contextlib
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import peerhq
import redis

ROUNDS = 5
PROCESSES = 16
SECONDS = 2.0
WORK = 0.001  # seconds under the contended lock


def locker(library: str) -> Callable[[str], contextlib.AbstractContextManager[object]]:
    if library == "peerhq":
        return peerhq.Agent().lock
    client = redis.Redis.from_url(os.environ["PEER_REDIS_URL"])
    return lambda name: client.lock(name, timeout=15)


def free_lock(library: str) -> float:
    """Returns the median microseconds to take a free lock and release it."""
    lock = locker(library)
    times = []
    for _ in range(1000):
        began = time.perf_counter()
        with lock("free"):
            pass
        times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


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
    os.environ.update(PEER_REDIS_URL=f"redis://127.0.0.1:{port}", PEER_CONFIG=os.devnull)
    rounds: dict[str, list[tuple[float, ...]]] = {"peerhq": [], "redis-py": []}
    with (
        running("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", folder),
        running(peer, "agent", "--bind=127.0.0.1:0", "--http=none", f"--socket={folder}/peer.sock"),
    ):
        os.environ["PEER_HTTP_ADDR"] = f"{folder}/peer.sock"
        for _ in range(ROUNDS):
            for library, results in rounds.items():
                results.append((free_lock(library), *contended_lock(library)))
    print("| library | free lock | grants a second | Jain's index |\n|---|---|---|---|")
    for library, results in rounds.items():
        free, rate, fairness = map(statistics.median, zip(*results, strict=True))
        print(f"| {library} | {free:.0f} µs | {rate:.0f} | {fairness:.2f} |")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(sys.argv[1], temporary)
