"""The driver for Python; see ../doc.go."""

import ctypes
import gc
import multiprocessing
import os
import select
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import peerhq
from common import announce_options, lock_options, reporting

agent = peerhq.Agent()


def lock(name, *options):
    with agent.lock(name, **lock_options(*options)) as held:
        gc.collect()
        print("acquired", held.fence)
        while not select.select([sys.stdin], [], [], 0)[0]:
            if held.lost.wait(0.01):
                print("lost" if held.lost.is_set() and not held.held else "still held")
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
        print("lost" if held.lost.is_set() and not held.held else "still held")


def busy(gate, at_most):
    with agent.lock("demo", ttl=3, at_most=int(at_most) / 1000) as held:
        print("acquired", held.fence)
        while not gate or (held.held and not os.path.exists(gate)):
            time.sleep(0.01)
        print("held" if held.held else "lost")
    print("released")


def once(name, at_least):
    held = agent.lock(name, wait=0, ttl=60, at_least=int(at_least) / 1000).acquire()
    print("running", held.name)
    sys.stdin.read()
    held.release()
    held.release()
    print("released")


def batch(count):
    together = threading.Barrier(int(count))

    def take(number):
        with agent.lock(f"order/{number}") as held:
            together.wait(30)
            return held.held

    with ThreadPoolExecutor(int(count)) as threads:
        print(sum(threads.map(take, range(int(count)))), "held")


def lead(name):
    def work(held):
        print("acquired", held.fence)
        try:
            while not held.lost.wait(0.01):
                if select.select([sys.stdin], [], [], 0)[0]:
                    assert not sys.stdin.readline()
                    return
        finally:
            print("ended")

    stop = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: threading.Thread(target=stop.set).start())
    agent.lead(name, work, ttl=5, stop=stop)
    print("aborted" if stop.is_set() else "released")


def limited(call, behavior, ttl, at_most, slots):
    def work(held):
        print("acquired", held.fence)
        if behavior == "hang":
            sys.stdin.readline()
        elif behavior == "obey":
            held.lost.wait()
        else:
            while not select.select([sys.stdin], [], [], 0.05)[0]:
                held.extend()
        held.extend()
        print("held" if held.held else "lost")

    options = {**lock_options(ttl, "-1", slots), "at_most": int(at_most) / 1000}
    with agent.lock("bystander", ttl=60) as bystander, reporting():
        bystander.extend()
        if call == "lead":
            agent.lead("demo", work, options["ttl"], at_most=options["at_most"])
        elif call == "forget":
            print("acquired", agent.lock("demo", **options).acquire().fence)
            gc.collect()
            sys.stdin.readline()
        else:
            with agent.lock("demo", **options) as held:
                work(held)
    print("bystander released")


def announce(mode="required"):
    with agent.announce("web", 8000, tags=["canary"], **announce_options(mode)):
        print("announced")
        if sys.stdin.readline():
            raise peerhq.LockLost
    print("closed")


def call(name):
    match name:
        case "ready":
            print("ready")
        case "status":
            print(agent.status()["node"]["name"])
        case "instances":
            print(*(instance.port for instance in agent.instances("web")))
        case "pick":
            print(*(peer.port for peer in agent.pick("web")))
        case "by_key" | "bad-policy":
            print(agent.next("web", policy=name, key="user").port)
        case "lock":
            with agent.lock("demo", wait=0):
                pass
            print("locked")
        case "register-expiring":
            agent.register("web", 8000, check={"ttl_ms": 60_000}, expire_after=1)
            print("registered")
        case "deregister":
            agent.deregister("web")
        case "explain":
            try:
                agent.next()
                print("ok")
            except Exception as error:
                print(error)


def calls():
    with agent:
        for line in sys.stdin:
            with reporting():
                call(line.strip())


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


def park_threads():
    """Parks the keeper and renewal threads, and returns a function that waits until both are parked.

    After a fork without hooks, CPython itself hangs if another thread was waiting for the GIL.
    """
    parked = threading.Semaphore(0)

    def park(_frame, event, function):
        if event == "c_call" and function.__name__ in ("sleep", "recv") and threading.active_count() == 3:
            parked.release()
            time.sleep(3600)

    def wait():
        parked.acquire()
        parked.acquire()
        threading.setprofile(None)

    sys.setswitchinterval(100)  # a thread keeps the GIL until it sleeps
    threading.setprofile(park)
    return wait


def fork_without_hooks():
    wait_until_parked = park_threads()
    with agent.lock("demo", ttl=60) as held:
        print("acquired", held.fence)
        wait_until_parked()
        agent.next()
        inherited = sockets()
        if ctypes.PyDLL(None).fork():
            sys.stdin.read()
            return
        print("parent's", held.held)
        with agent.lock("child", ttl=3) as own:
            print("shared", len(inherited & sockets()))
            time.sleep(3.5)
            print("own", own.held)


def late_imports():
    before = set(sys.modules)
    with agent.announce("web", 8000), agent.lock("demo"):
        agent.pick("web")
        agent.lead("leader", lambda _: time.sleep(0.1))
    print("imported", sorted(set(sys.modules) - before))


def threads_after_lock():
    sys.modules["uwsgi"] = SimpleNamespace(worker_id=lambda: 0)
    for seconds in (0, 0.2):
        with agent.lock("migration"):
            time.sleep(seconds)
        print(*(thread.name for thread in threading.enumerate()))


def no_more_threads():
    def refuse(_):
        raise RuntimeError("can't start new thread")

    threading.Thread.start = refuse
    try:
        agent.lock("demo", ttl=60).acquire()
    except RuntimeError as error:
        print(error)


def renew_before_fork():
    sys.modules["uwsgi"] = SimpleNamespace(worker_id=lambda: 0)
    with agent.lock("demo", ttl=3) as held:
        time.sleep(3.5)
        print("held", held.held)


def sockets_of(copy):
    copy.next()
    return sockets()


def pickled():
    with multiprocessing.get_context("fork").Pool(1) as pool:
        agent.next()
        theirs = pool.apply(sockets_of, [agent])
        print("shared", len(theirs & sockets()), "of", len(theirs))


signal.signal(signal.SIGINT, signal.default_int_handler)
with reporting():
    globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
sys.stdin.read()
