"""Patches the standard library while a lock is held, and then uses locks in greenlets and native threads."""

import time

import gevent.monkey
import peerhq

TTL = 3
agent = peerhq.Agent()


def hold(seconds):
    with agent.lock("demo", ttl=TTL, shared=True) as lock:
        time.sleep(seconds)
        return lock.held


with agent.lock("early", ttl=TTL):
    gevent.monkey.patch_all()
    print("greenlet", hold(0))
    print("native thread", gevent.get_hub().threadpool.apply(hold, [0.1]))
    print("greenlet", hold(TTL + 0.5))
print("released")
