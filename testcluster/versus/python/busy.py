"""One caller of a busy lock, through the agent. ../lock/busy.go runs several.

For each line "MILLISECONDS" of its input, it takes the lock for that long. It then prints how often it has had the
lock, and its longest wait in milliseconds.
"""

import sys
import time

import peerhq


def contend(agent: peerhq.Agent, seconds: float) -> tuple[int, float]:
    end = time.monotonic() + seconds
    waits: list[float] = []
    while (asked := time.monotonic()) < end:
        with agent.lock("busy"):
            waits.append(time.monotonic() - asked)
    return len(waits), max(waits) * 1000


if __name__ == "__main__":
    local_agent = peerhq.Agent()
    for line in sys.stdin:
        print(*contend(local_agent, int(line) / 1000), flush=True)
