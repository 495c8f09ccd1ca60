"""Sends tasks to three workers, one of which is killed. Run it beside `peer dev`."""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

from peerhq import Agent, PeerError

agent = Agent()


def dispatch(service: str, by_key: bool) -> bool:
    agent.status()  # says what to do if no agent is running
    with ExitStack() as stack:
        stack.callback(forget_killed_worker, service)
        ledger = Path(stack.enter_context(tempfile.NamedTemporaryFile()).name)  # stands in for your database
        for name in ["worker-1", "worker-2", "worker-3"]:
            command = [sys.executable, "-u", __file__, "--work", service, name, str(ledger)]
            stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True))
        next(live for live in agent.watch_instances(service) if len(live) >= 3)  # waits for the workers
        with ThreadPoolExecutor() as pool:
            for first in range(1, 13, 3):  # three tasks at a time compete for the lock
                customers = enumerate(["anna", "boris", "chen"], first)
                for sent in [pool.submit(send, service, task, customer, by_key) for task, customer in customers]:
                    sent.result()
        applied = ledger.read_text().split()
    print(f"12 tasks sent: {12 - len(set(applied))} lost, {len(applied) - len(set(applied))} applied twice")
    return len(applied) == len(set(applied)) == 12


def forget_killed_worker(service: str) -> None:
    with suppress(PeerError):  # after Ctrl-C there may be none
        agent.deregister(service)


def send(service: str, task: int, customer: str, by_key: bool) -> None:
    """Tries one live worker after another. That is safe, because the workers check the task's ID."""
    for worker in agent.pick(service, key=customer if by_key else None):
        try:
            with closing(HTTPConnection(worker.address, timeout=60)) as connection:
                connection.request("PUT", f"/{customer}/{task}")
                ok = connection.getresponse().status == 200
        except (OSError, HTTPException):
            ok = False
        agent.report(worker, ok=ok)
        if ok:
            return
    raise RuntimeError(f"task {task} failed on every worker")


def apply(service: str, name: str, ledger: Path, task: str, customer: str) -> None:
    """Adds the task's ID to the ledger unless it is already there."""
    with agent.lock(service, ttl=5):
        applied = ledger.read_text().split()
        if task in applied:
            print(f"{name} skips the retry of task {task}, which is already applied")
            return
        with ledger.open("a") as file:
            print(task, file=file)
        print(f"{name} applies task {task} for {customer}; the total is {len(applied) + 1}")
        if task == "7":  # the worst moment: the task is applied, and the front end does not know
            print(f"{name} is killed before it responds; its lock is free again within 5 s")
            os.kill(os.getpid(), signal.SIGKILL)


def work(service: str, name: str, ledger: Path) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            _, customer, task = self.path.split("/")
            apply(service, name, ledger, task, customer)
            self.do_GET()

        def do_GET(self) -> None:
            self.send_response_only(200)
            self.end_headers()

    server = ThreadingTCPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    port = server.server_address[1]
    check = {"http": f"http://127.0.0.1:{port}/health", "interval_ms": 5000}  # detects a hang
    with agent.announce(service, port, id=f"{service}-{name}", check=check, expire_after=10):
        sys.stdin.read()  # returns when the front end closes our input, or dies


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--by-key", action="store_true", help="send all tasks of a customer to the same worker")
    parser.add_argument("--work", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.work:
        work(options.work[0], options.work[1], Path(options.work[2]))
    else:
        signal.signal(signal.SIGINT, lambda *_: sys.exit(130))  # cleans up, without a traceback
        sys.exit(0 if dispatch(f"dispatcher-{os.getpid()}", options.by_key) else 1)  # each run has its own workers
