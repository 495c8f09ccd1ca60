"""Takes free locks through the agent, with a thread for each caller. ../lock/agent.go runs it.

For each line "CALLERS MILLISECONDS" of its input, it prints the locks a second.
"""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import peerhq

agent = peerhq.Agent()


def lock_until(name: str, end: float) -> int:
    locks = 0
    while time.monotonic() < end:
        with agent.lock(name):
            locks += 1
    return locks


def locks_per_second(callers: int, seconds: float) -> float:
    began = time.monotonic()
    with ThreadPoolExecutor(callers) as threads:
        counts = [threads.submit(lock_until, f"python{caller}", began + seconds) for caller in range(callers)]
    return sum(count.result() for count in counts) / (time.monotonic() - began)


if __name__ == "__main__":
    for line in sys.stdin:
        count, milliseconds = map(int, line.split())
        print(locks_per_second(count, milliseconds / 1000), flush=True)
