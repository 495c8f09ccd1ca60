"""The driver for Python; see ../doc.go."""

import ctypes
import gc
import multiprocessing
import os
import select
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import peerhq

agent = peerhq.Agent()


def lock(name, ttl, wait, slots):
    wait = None if wait == "-1" else int(wait) / 1000
    with agent.lock(name, wait=wait, ttl=int(ttl) / 1000, slots=int(slots) or None) as held:
        gc.collect()
        print("acquired", held.fence)
        while not select.select([sys.stdin], [], [], 0)[0]:
            if held.lost.wait(0.01):
                print("still held" if held.held else "lost")
                break
    print("released")


def count(file, times):
    def add(_):
        with agent.lock("counter"):
            number = int(Path(file).read_text())
            time.sleep(0.001)
            Path(file).write_text(str(number + 1))

    with ThreadPoolExecutor(2) as threads:
        list(threads.map(add, range(2 * int(times))))
    print("counted")


def services():
    print(agent.status()["node"]["name"], agent.members()[0].state, agent.next().name)
    agent.register("web", 81, id="one")
    agent.register("web", 82, id="two", host="::1", tags=["canary"])
    print(*sorted(agent.next("web").port for _ in range(4)), agent.next("web", tags=["canary"]).address)
    agent.deregister("one")
    print(*(instance.id for instance in agent.instances("web")))
    agent.deregister("two")
    agent.next("web")


def watch(service):
    for instances in agent.watch_instances(service):
        print("ports", *(instance.port for instance in instances))


def watch_members():
    for members in agent.watch_members():
        print(*(f"{member.name} {member.state}" for member in members))


def abandon():
    print("acquired", peerhq.Agent().lock("demo", ttl=60).__enter__().fence)
    gc.collect()


def block():
    with agent.lock("demo", ttl=2) as held:
        print("acquired", held.fence)
        os.kill(os.getpid(), signal.SIGSTOP)
        print("still held" if held.held else "lost")


def evicted():
    def fail_once(*_):
        del socket.socket.sendall
        raise BrokenPipeError

    agent.next()
    socket.socket.sendall = fail_once
    print(agent.next().name)


def fork():
    with agent.lock("demo", ttl=60) as held:
        print("acquired", held.fence)
        time.sleep(0.2)  # a renewal is under way
        if os.fork():
            sys.stdin.read()
            return
        with agent.lock("child") as own:
            print("child", held.held, held.lost.is_set(), own.held)


def sockets():
    links = [os.path.realpath(fd).rpartition("/")[2] for fd in Path("/proc/self/fd").iterdir()]
    return {link for link in links if link.startswith("socket:")}


def fork_without_hooks():
    with agent.lock("demo", ttl=60) as held:
        print("acquired", held.fence)
        inherited = sockets()
        sys.setswitchinterval(100)  # such a fork hangs if another thread is asking for the GIL
        time.sleep(0.2)
        agent.next()
        if ctypes.PyDLL(None).fork():
            sys.stdin.read()
            return
        print("parent's", held.held)
        with agent.lock("child", ttl=3) as own:
            print("shared", len(inherited & sockets()))
            time.sleep(3.5)
            print("own", own.held)


def sockets_of(copy):
    copy.next()
    return sockets()


def pickled():
    with multiprocessing.get_context("fork").Pool(1) as pool:
        agent.next()
        theirs = pool.apply(sockets_of, [agent])
        print("shared", len(theirs & sockets()), "of", len(theirs))


signal.signal(signal.SIGINT, signal.default_int_handler)
try:
    globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
except peerhq.PeerError as error:
    print(error, file=sys.stderr)
    print("error", type(error).__name__, error.type if error.fix else "without a fix")
except KeyboardInterrupt:
    print("aborted")
sys.stdin.read()
