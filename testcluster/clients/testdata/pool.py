"""Passes an Agent that is in use to a pool of processes; see ../multiprocessing_test.go."""

import multiprocessing
import sys
import time
from pathlib import Path

import peerhq

TTL = 3


def count(agent, counter):
    with agent.lock("counter"):
        number = int(counter.read_text())
        time.sleep(0.001)
        counter.write_text(str(number + 1))


def outlive_ttl(agent):
    with agent.announce("web", 8000), agent.lock("slow", ttl=TTL, shared=True) as lock:
        time.sleep(TTL + 0.5)
        return lock.held


def take_parents_lock(agent):
    agent.lock("parent", wait=0).acquire()


def main(method, counter):
    agent = peerhq.Agent()
    with agent.announce("web", 8000), agent.lock("parent", ttl=TTL):
        with multiprocessing.get_context(method).Pool(2, maxtasksperchild=4) as pool:
            pool.starmap(count, [(agent, counter)] * 100)
            print("counted", counter.read_text())
            print("held", *pool.map(outlive_ttl, [agent] * 2))
            try:
                pool.apply(take_parents_lock, [agent])
            except peerhq.LockTimeout as error:
                print(error.type)
        print("ports", *(instance.port for instance in agent.instances("web")))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
