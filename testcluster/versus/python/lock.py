"""Measures the locks of the Python, Node and Go packages beside libraries that talk to Redis directly.

    PYTHONPATH=agent/api/python python3 testcluster/versus/python/lock.py ./peer

It needs redis-server, redis-py, go, node, and ioredis and redis-semaphore in NODE_PATH.
It prints the medians of alternating rounds.
"""

import contextlib
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROUNDS = 5
VERSUS = Path(__file__).resolve().parent.parent
RUNTIMES = {
    "Python": [sys.executable, f"{VERSUS}/python/free_lock.py", "sync"],
    "asyncio": [sys.executable, f"{VERSUS}/python/free_lock.py", "asyncio"],
    "Node": ["node", f"{VERSUS}/node/free_lock.mjs"],
    "Go": ["go", "run", "-C", str(VERSUS), "./agentlock"],
}


def report_free_locks() -> None:
    rounds: dict[str, list[tuple[float, ...]]] = {runtime: [] for runtime in RUNTIMES}
    lockclient: list[float] = []
    for _ in range(ROUNDS):
        for runtime, command in RUNTIMES.items():
            package, bare, direct, *go_only = json.loads(subprocess.check_output(command))
            rounds[runtime].append((package, bare, direct, package / bare))
            lockclient += go_only
    print("| runtime | package | bare socket | package / bare socket | direct library |\n|---|---|---|---|---|")
    for runtime, results in rounds.items():
        *times, ratios = zip(*results, strict=True)
        package, bare, direct = map(statistics.median, times)
        ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f}..{max(ratios):.2f})"
        print(f"| {runtime} | {package:.0f} µs | {bare:.0f} µs | {ratio} | {direct:.0f} µs |")
    print(f"\nGo's lockclient takes {statistics.median(lockclient):.0f} µs.")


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


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(sys.argv[1], temporary)
