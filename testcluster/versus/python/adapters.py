"""Measures the HTTP adapters beside Go's agent/balance, and beside a loop around pick and report.

    PYTHONPATH=agent/api/python python3 testcluster/versus/python/adapters.py ./peer [cost] [faults]

It needs Linux, requests, httpx, go and node. Each caller is a process with the arguments VARIANT URL
IN_FLIGHT, where VARIANT is plain, adapter or pick. It warms up, prints "ready", and sends GETs with a
timeout of 2 s, pausing for a second after a failure. After a line of input, it prints its numbers of calls
and failures. It exits at the end of its input.
"""

import contextlib
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from peerhq import Agent, PeerError

ROUNDS = 5
VERSUS = Path(__file__).resolve().parent.parent
PYTHON = [sys.executable, f"{VERSUS}/python/http_caller.py"]
NODE = ["node", f"{VERSUS}/node/http_caller.mjs"]

# The command and the variant of each. The Go program is built in the working directory.
CALLERS = {
    "requests": ([*PYTHON, "requests"], "adapter"),
    "httpx": ([*PYTHON, "httpx"], "adapter"),
    "httpx, asyncio": ([*PYTHON, "asyncio"], "adapter"),
    "Node": (NODE, "adapter"),
    "Go": (["./httpcaller"], "adapter"),
    "`pick` loop, urllib": ([*PYTHON, "urllib"], "pick"),
    "`pick` loop, fetch": (NODE, "pick"),
}


class Process:
    def __init__(self, cleanups: contextlib.ExitStack, *command: str) -> None:
        self._popen = cleanups.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        )
        cleanups.callback(self._popen.kill)

    def read(self) -> list[bytes]:
        assert self._popen.stdout
        words = self._popen.stdout.readline().split()
        if not words:
            raise RuntimeError(f"{self._popen.args!r} has ended")
        return words

    def stop_calling(self) -> None:
        assert self._popen.stdin
        os.write(self._popen.stdin.fileno(), b"\n")

    def signal(self, number: int) -> None:
        self._popen.send_signal(number)

    def cpu_seconds(self) -> float:
        user, system = Path(f"/proc/{self._popen.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


class Site:
    """An agent and three servers. Each caller has a service of its own, so that its reports help no other."""

    def __init__(self, cleanups: contextlib.ExitStack, peer: str) -> None:
        self.cleanups = cleanups
        self.ports = [free_port() for _ in range(3)]
        self.servers = [self.start_server(port) for port in self.ports]
        self.agent = Process(cleanups, peer, "agent", "--bind=127.0.0.1:0", "--http=none", "--socket=peer.sock")
        self.services = {name: f"web{i}" for i, name in enumerate(CALLERS)}
        with Agent() as agent:
            while not has_joined(agent):
                time.sleep(0.1)
            for service in self.services.values():
                for port in self.ports:
                    agent.register(service, port, id=f"{service}-{port}")

    def start_server(self, port: int) -> Process:
        server = Process(self.cleanups, "node", f"{VERSUS}/node/http_server.mjs", str(port))
        server.read()
        return server

    def restart_server(self) -> None:
        self.servers[0].signal(signal.SIGTERM)
        time.sleep(0.1)
        self.start_server(self.ports[0])


# How many requests each caller has in flight, how many milliseconds a response takes, and the fault.
FAULTS: dict[str, tuple[int, int, Callable[[Site], None]]] = {
    "kill -9": (20, 500, lambda site: site.servers[0].signal(signal.SIGKILL)),
    "freeze": (20, 500, lambda site: site.servers[0].signal(signal.SIGSTOP)),
    "503": (20, 500, lambda site: site.servers[0].signal(signal.SIGUSR2)),
    "restart": (20, 500, Site.restart_server),
    "dead agent": (20, 500, lambda site: site.agent.signal(signal.SIGKILL)),
    "kill -9, 96 in flight": (96, 1500, lambda site: site.servers[0].signal(signal.SIGKILL)),
}


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        return int(unused.getsockname()[1])


def has_joined(agent: Agent) -> bool:
    try:
        return bool(agent.next())
    except PeerError:
        return False


@contextlib.contextmanager
def new_site(peer: str) -> Iterator[Site]:
    with contextlib.ExitStack() as cleanups:
        yield Site(cleanups, peer)


def cpu_ms_per_call(*command: str) -> float:
    with contextlib.ExitStack() as cleanups:
        caller = Process(cleanups, *command, "1")
        caller.read()
        before = caller.cpu_seconds()
        time.sleep(1)
        caller.stop_calling()
        calls, failed = map(int, caller.read())
        spent = caller.cpu_seconds() - before
    if failed:
        raise RuntimeError(f"{failed} calls of {command} failed")
    return spent / calls * 1000


def report_cost(peer: str) -> None:
    print("| caller | library alone | with peer | added |\n|---|---|---|---|")
    with new_site(peer) as site:
        for name, (command, variant) in CALLERS.items():
            alone, balanced = [], []
            for _ in range(ROUNDS):
                alone.append(cpu_ms_per_call(*command, "plain", f"http://127.0.0.1:{site.ports[0]}/0"))
                balanced.append(cpu_ms_per_call(*command, variant, f"http://{site.services[name]}/0"))
            added = [b - a for a, b in zip(alone, balanced, strict=True)]
            medians = " | ".join(f"{statistics.median(times):.2f} ms" for times in (alone, balanced, added))
            print(f"| {name} | {medians} ({min(added):.2f}..{max(added):.2f}) |", flush=True)


def failed_calls(peer: str, fault: str, names: list[str]) -> list[str]:
    in_flight, delay, strike = FAULTS[fault]
    with new_site(peer) as site:
        callers = []
        for name in names:
            command, variant = CALLERS[name]
            url = f"http://{site.services[name]}/{delay}"
            callers.append(Process(site.cleanups, *command, variant, url, str(in_flight)))
            callers[-1].read()
        time.sleep(1.2)  # before the first of the slowest responses
        strike(site)
        time.sleep(8)
        for caller in callers:
            caller.stop_calling()
        results = [caller.read() for caller in callers]
    return [f"{int(failed)} of {int(calls)}" for calls, failed in results]


def report_faults(peer: str) -> None:
    print("| fault |", " | ".join(CALLERS), "|\n" + "|---" * (len(CALLERS) + 1) + "|")
    for fault, (in_flight, _, _) in FAULTS.items():
        # With more requests, the callers together would overload two cores.
        groups = [list(CALLERS)] if in_flight <= 20 else [[name] for name in CALLERS]
        cells = [cell for names in groups for cell in failed_calls(peer, fault, names)]
        print(f"| {fault} |", " | ".join(cells), "|", flush=True)


def main(peer: str, parts: list[str]) -> None:
    subprocess.run(["go", "build", "-C", VERSUS, "-o", os.getcwd(), "./httpcaller"], check=True)
    os.environ.update(PEER_HTTP_ADDR=os.path.abspath("peer.sock"), PEER_CONFIG=os.devnull, PEER_DATA_DIR="none")
    os.environ.update(no_proxy="*", PYTHONPATH=str(VERSUS / "../../agent/api/python"))
    for part in parts:
        {"cost": report_cost, "faults": report_faults}[part](peer)
        print()


if __name__ == "__main__":
    binary = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as temporary:
        os.chdir(temporary)
        main(binary, sys.argv[2:] or ["cost", "faults"])
