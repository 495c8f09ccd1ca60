"""A gunicorn configuration whose master process announces the service "web"."""

from typing import Any

from peerhq import Agent


def when_ready(server: Any) -> None:
    _, port = server.address[0]
    check = {"http": f"http://127.0.0.1:{port}/", "interval_ms": 2000}
    server.announcement = Agent().announce("web", port, check=check)
