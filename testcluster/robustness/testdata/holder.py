"""Holds the lock "python" again and again, and keeps the same records as the witness.

Usage: holder.py DIR HOST TTL
"""

import os
import sys
import time
from pathlib import Path

import peerhq

HOLD_NS = 3_000_000_000


def hold(agent: peerhq.Agent, holds: Path, host: str, ttl: float) -> None:
    with agent.lock("python", ttl=ttl) as lock:
        first = last = time.monotonic_ns()
        with (holds / f"{host}-python-{first}").open("wb") as record:
            # The clock is read before the lock is checked, so a record never outlasts the lock.
            while lock.held and last - first < HOLD_NS:
                line = f"{first} {last:20d} python {host} {lock.fence} false 0 0\n"
                os.pwrite(record.fileno(), line.encode(), 0)
                time.sleep(0.1)
                last = time.monotonic_ns()


def main() -> None:
    directory, host, ttl = sys.argv[1:]
    agent = peerhq.Agent()
    while True:
        try:
            hold(agent, Path(directory, "holds"), host, float(ttl))
        except peerhq.PeerError as error:
            print(type(error).__name__, error, flush=True)
            time.sleep(1)


main()
