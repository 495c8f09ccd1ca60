"""Closes an event loop that holds the lock "demo" in a block, and the lock "acquired" without one."""

import asyncio
import sys

from peerhq import AsyncAgent

agent = AsyncAgent()


async def hold() -> None:
    async with agent.lock("demo", ttl=3) as lock:
        print("acquired", lock.fence)
        loop.stop()
        await asyncio.sleep(3600)


loop = asyncio.new_event_loop()
acquired = loop.run_until_complete(agent.lock("acquired", ttl=3).acquire())
tasks = [loop.create_task(hold())]
loop.run_forever()
loop.close()
sys.stdin.read()
asyncio.run(acquired.release())  # raises if it was lost
print("released")
