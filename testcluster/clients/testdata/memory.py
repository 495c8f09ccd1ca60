"""Applies each line of input to one Memory, and prints "done" and the result. See ../adapter_outage_test.go."""

import sys

from peerhq import Peer
from peerhq._memory import Memory

memory = Memory()


def peer(name):
    return Peer(name, name, 80)


def reset(_):
    global memory
    memory = Memory()


commands = {
    "reset": reset,
    "answer": lambda at, *names: memory.record_answer([peer(name) for name in names], at),
    "failed": lambda at, name: memory.record_outcome(peer(name), None, False, at),
    "responded": lambda at, status, name: memory.record_outcome(peer(name), int(status), True, at),
    "absent": lambda at: memory.record_absence(at),
    "ask": lambda at: memory.claim_question(at),
    "ready": lambda at: memory.is_ready(at),
    "recall": lambda at: " ".join(found.name for found in memory.recall(at)),
}

for line in sys.stdin:
    at, command, *words = line.split()
    result = commands[command](float(at), *words)
    print("done", "" if result is None else str(result).lower())
