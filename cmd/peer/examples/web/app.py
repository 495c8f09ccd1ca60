"""A FastAPI service that uses peer. Every worker on every host runs this same code."""

import asyncio
import logging
import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import httpx
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse
from peerhq import AsyncAgent, AsyncLock, LockTimeout, PeerError
from peerhq.httpx import AsyncServiceTransport

PORT = 8001
PERIOD = 10  # seconds between runs of the job
JOB_WAIT = 3  # outlasts a restart of the agent
JOB_AT_LEAST = 6  # more than JOB_WAIT plus the clock difference, and less than PERIOD minus JOB_WAIT
HUNG_AFTER = 60  # seconds without progress, after which a job or leader loses its lock
DATA = Path("data")  # stands in for your database

log = logging.getLogger(__name__)
agent = AsyncAgent()
express = httpx.AsyncClient(base_url="http://express", transport=AsyncServiceTransport(agent, "express"), timeout=5)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    DATA.mkdir(exist_ok=True)
    async with agent, express, agent.announce("fastapi", PORT, required=False):
        tasks = [
            asyncio.create_task(run_schedule()),
            asyncio.create_task(agent.lead("fastapi/leader", lead, at_most=HUNG_AFTER)),
        ]
        yield
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


app = FastAPI()
app.router.lifespan_context = lifespan  # since FastAPI 0.93, you can write FastAPI(lifespan=lifespan)


@app.get("/hello")
async def hello() -> str:
    return f"hello from fastapi, process {os.getpid()}"


@app.get("/relay")
async def relay() -> str:
    """Calls the other service. A GET is safe to repeat, so the transport moves on if an instance fails."""
    try:
        response = await express.get("/hello")
        response.raise_for_status()
    except httpx.HTTPError as error:
        log.warning("failed to call express: %s", error)
        raise HTTPException(502, "failed to call express") from error
    return str(response.json())


@app.post("/counters/{id}")
async def increment(id: int) -> int:
    """Reads, changes and writes a counter. Without the lock, concurrent requests would lose updates."""
    file = DATA / f"counter-{id}"
    # The wait is longer than the 15 seconds for which a dead host keeps a lock.
    async with agent.lock(f"counter/{id}", wait=20) as lock:
        value = int(file.read_text()) if file.exists() else 0
        await asyncio.sleep(0.02)  # your code goes here; losing the lock cancels it
        temporary = file.with_suffix(f".{lock.fence}")
        temporary.write_text(str(value + 1))
        temporary.replace(file)
        return value + 1


@app.exception_handler(PeerError)
async def unavailable(_: Request, error: PeerError) -> JSONResponse:
    log.warning("failed to serve a request: %s", error)
    return JSONResponse({"detail": error.type}, 503)


async def run_schedule() -> None:
    """All workers wake up together. The first runs the job, and at_least keeps the slower ones out."""
    while True:
        period = int(time.time() // PERIOD) + 1
        await asyncio.sleep(period * PERIOD - time.time())
        started = False
        try:
            async with agent.lock("fastapi/job", wait=JOB_WAIT, at_least=JOB_AT_LEAST, at_most=HUNG_AFTER):
                started = True
                record("job", period)
        except Exception as error:
            another_was_first = isinstance(error, LockTimeout) and not started
            if not another_was_first:
                log.exception("failed to run the job")


async def lead(lock: AsyncLock) -> None:
    """Runs on one worker at a time, as a queue consumer would."""
    while lock.held:
        record("leader", lock.fence)
        lock.extend()
        await asyncio.sleep(0.1)


def record(kind: str, number: int) -> None:
    with open(DATA / f"fastapi-{kind}.log", "a") as file:
        file.write(f"{number} {os.getpid()}\n")
