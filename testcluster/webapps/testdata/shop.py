"""A synchronous application that makes the calls which the web example does not make."""

import uuid
from collections.abc import Callable
from urllib.request import urlopen

from peerhq import Agent, PeerError

agent = Agent()


def pick() -> bytes:
    with urlopen(f"http://{agent.pick('web')[0].address}/", timeout=20) as response:
        return bytes(response.read())


def lock(name: str, wait: float) -> bytes:
    with agent.lock(name, wait=wait):
        return b"done"


ROUTES: dict[str, Callable[[], bytes]] = {
    "/": lambda: b"hello",
    "/pick": pick,
    "/job": lambda: lock("orders", wait=20),  # longer than the default ttl
    "/try": lambda: lock(f"order/{uuid.uuid4()}", wait=0),
}


def application(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    try:
        body = ROUTES[environ["PATH_INFO"]]()
    except PeerError as error:
        start_response("503 Service Unavailable", [])
        return [repr(error).encode()]
    start_response("200 OK", [])
    return [body]
