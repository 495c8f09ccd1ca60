"""The driver for Python's asyncio; see ../doc.go."""

import asyncio
import contextlib
import gc
import os
import resource
import signal
import sys
import threading
import time
from pathlib import Path

import peerhq
from common import announce_options, lock_options, reporting

agent = peerhq.AsyncAgent()


async def lock(name, *options):
    async with agent.lock(name, **lock_options(*options)) as held:
        gc.collect()
        print("acquired", held.fence)
        try:
            await stdin.read()
        except asyncio.CancelledError:
            print("lost" if held.lost.is_set() and not held.held else "still held")
            raise
    print("released")


async def count(file, times):
    async def add():
        for _ in range(int(times)):
            async with agent.lock("counter"):
                number = int(Path(file).read_text())
                await asyncio.sleep(0.001)
                Path(file).write_text(str(number + 1))

    await asyncio.gather(add(), add())
    print("counted")


async def services():
    print((await agent.status())["node"]["name"], (await agent.members())[0].state, (await agent.next()).name)
    await agent.register("web", 81, id="one")
    await agent.register("web", 82, id="two", host="::1", tags=["canary"])
    picks = await asyncio.gather(*(agent.next("web") for _ in range(4)))
    print(*sorted(peer.port for peer in picks), (await agent.next("web", tags=["canary"])).address)
    await agent.deregister("one")
    print(*(instance.id for instance in await agent.instances("web")))
    await agent.deregister("two")
    await agent.next("web")


async def watch(service):
    async for instances in agent.watch_instances(service):
        print("ports", *(instance.port for instance in instances))


async def watch_members():
    async for members in agent.watch_members():
        print(*(f"{member.name} {member.state}" for member in members))


async def abandon():
    print("acquired", (await peerhq.AsyncAgent().lock("demo", ttl=60).acquire()).fence)
    gc.collect()


async def block():
    async with agent.lock("demo", ttl=2) as held:
        print("acquired", held.fence)
        os.kill(os.getpid(), signal.SIGSTOP)
        print("lost" if held.lost.is_set() and not held.held else "still held")


async def busy(gate, at_most):
    async with agent.lock("demo", ttl=3, at_most=int(at_most) / 1000) as held:
        print("acquired", held.fence)
        while not gate or (held.held and not os.path.exists(gate)):
            time.sleep(0.01)
        print("held" if held.held else "lost")
    print("released")


async def without_threads():
    def refuse(_):
        raise RuntimeError("can't start new thread")

    threading.Thread.start = refuse
    async with agent.lock("demo", ttl=3) as held:
        await asyncio.sleep(3.5)
        print("held", held.held)


async def once(name, at_least):
    held = await agent.lock(name, wait=0, ttl=60, at_least=int(at_least) / 1000).acquire()
    print("running", held.name)
    await stdin.read()
    await held.release()
    await held.release()
    print("released")


async def batch(count):
    locks = await asyncio.gather(*(agent.lock(f"order/{number}").acquire() for number in range(int(count))))
    held = sum(each.held for each in locks)
    await asyncio.gather(*(each.release() for each in locks))
    print(held, "held")


async def lead(name):
    async def work(held):
        print("acquired", held.fence)
        try:
            assert not await stdin.readline()
        finally:
            print("ended")

    await agent.lead(name, work, ttl=5)
    print("released")


async def limited(call, behavior, ttl, at_most, slots):
    async def work(held):
        print("acquired", held.fence)
        line = asyncio.create_task(stdin.readline())
        try:
            while not line.done():
                if behavior == "hang":
                    with contextlib.suppress(asyncio.CancelledError):
                        await asyncio.wait([line])
                elif behavior == "obey":
                    await line
                else:
                    held.extend()
                    await asyncio.sleep(0.05)
        finally:
            held.extend()
            print("held" if held.held else "lost")

    options = {**lock_options(ttl, "-1", slots), "at_most": int(at_most) / 1000}
    async with agent.lock("bystander", ttl=60) as bystander:
        bystander.extend()
        with reporting():
            if call == "lead":
                await agent.lead("demo", work, options["ttl"], at_most=options["at_most"])
            elif call == "forget":
                print("acquired", (await agent.lock("demo", **options).acquire()).fence)
                gc.collect()
                await stdin.readline()
            else:
                async with agent.lock("demo", **options) as held:
                    await work(held)
    print("bystander released")


async def announce(mode="required"):
    async with agent.announce("web", 8000, tags=["canary"], **announce_options(mode)):
        print("announced")
        if await stdin.readline():
            raise peerhq.LockLost
    print("closed")


async def call(name):
    match name:
        case "ready":
            print("ready")
        case "status":
            print((await agent.status())["node"]["name"])
        case "instances":
            print(*(instance.port for instance in await agent.instances("web")))
        case "pick":
            print(*(peer.port for peer in await agent.pick("web")))
        case "by_key" | "bad-policy":
            print((await agent.next("web", policy=name, key="user")).port)
        case "lock":
            async with agent.lock("demo", wait=0):
                pass
            print("locked")
        case "register-expiring":
            await agent.register("web", 8000, check={"ttl_ms": 60_000}, expire_after=1)
            print("registered")
        case "deregister":
            await agent.deregister("web")
        case "explain":
            try:
                await agent.next()
                print("ok")
            except Exception as error:
                print(error)


async def calls():
    async with agent:
        async for line in stdin:
            with reporting():
                await call(line.decode().strip())


async def take(name, seconds=0):
    async with agent.lock(name, ttl=60):
        await asyncio.sleep(seconds)


async def crowd(count):
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    tasks = [asyncio.create_task(take("demo")) for _ in range(int(count))]
    await stdin.readline()
    await take("free")
    for task in tasks[::2]:
        task.cancel()
    print("responsive" if threading.active_count() < 5 else "too many threads")
    await asyncio.wait(tasks)
    print(sum(not task.cancelled() and task.exception() is None for task in tasks), "served")


async def cancel_everywhere():
    """Cancels a task ever later, and then at each of its awaits, as anyio does."""
    for step in range(60):
        task = asyncio.create_task(take(f"order/{step}", step % 2 / 1000))
        for _ in range(step * step // 4):
            await asyncio.sleep(0)
        while task.cancel():
            await asyncio.sleep(0)
    print("cancelled")


async def cancel_during_loss():
    async with agent.lock("demo", ttl=60) as held:
        print("acquired", held.fence)
        try:
            await stdin.read()
        finally:
            asyncio.current_task().cancel()
            await asyncio.sleep(0)


async def cancel_all():
    async with agent.announce("web", 8000):
        await agent.next("web")
        for task in asyncio.all_tasks():
            task.cancel()
        await stdin.read()


async def fork_and_exit():
    try:
        async with agent.announce("web", 8000):
            if not os.fork():
                sys.exit()
            os.wait()
            print("ports", *(instance.port for instance in await agent.instances("web")))
    except SystemExit:
        print("child exited")
        os._exit(0)


async def main():
    global stdin
    stdin = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stdin), sys.stdin)
    loop.add_signal_handler(signal.SIGINT, asyncio.current_task().cancel)
    with reporting():
        await globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
    await stdin.read()


asyncio.run(main())
