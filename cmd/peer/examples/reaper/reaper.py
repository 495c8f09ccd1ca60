#!/usr/bin/env python3
"""Runs ./reap NAME for each member that has been failed for 30 seconds. Start it on several hosts."""

import subprocess
import time

from peerhq import Agent, Lock

POLL_SECONDS = 5
FAILED_SECONDS = 30

agent = Agent()


def reap(name: str) -> bool:
    """Acts on a failed member, and returns whether that worked. It may run again for the same failure."""
    return subprocess.run(["./reap", name], check=False).returncode == 0


def failed_members() -> set[str]:
    members = [member for member in agent.members() if member.state != "left"]
    if 2 * sum(member.state == "alive" for member in members) <= len(members):
        raise RuntimeError("most members are not alive, so this host may be cut off; giving up the lead")
    return {member.name for member in members if member.state == "failed"}


def reaper(lock: Lock) -> None:
    first_seen: dict[str, float] = {}  # when this leader first saw each failure
    handled: set[str] = set()
    while not lock.lost.is_set():
        failed = failed_members()
        now = time.monotonic()
        first_seen = {name: first_seen.get(name, now) for name in failed}
        handled &= failed
        due = {name for name in failed - handled if now - first_seen[name] >= FAILED_SECONDS}
        for name in sorted(due):
            if lock.lost.is_set():
                return
            if reap(name):
                handled.add(name)
        if due - handled:
            raise RuntimeError(f"failed to reap {', '.join(sorted(due - handled))}; the next leader tries again")
        lock.lost.wait(POLL_SECONDS)


if __name__ == "__main__":
    agent.lead("reaper", reaper)
