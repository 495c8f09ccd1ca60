"""A WSGI application that calls the service web through each adapter in LIBRARIES. The service echoes the path."""

import importlib
import os
import uuid

from peerhq import Agent

agent = Agent()


def client_for(name):
    library = importlib.import_module(name)
    adapters = importlib.import_module("peerhq." + name)
    if name != "requests":
        return library.Client(transport=adapters.ServiceTransport(agent, "web"), timeout=30)
    session = library.Session()
    session.mount("http://web/", adapters.ServiceAdapter(agent, "web", timeout=30))
    return session


clients = [client_for(name) for name in os.environ["LIBRARIES"].split()]


def relay():
    for client in clients:
        path = f"/{os.getpid()}/{uuid.uuid4()}"
        assert client.get("http://web" + path).text == path


def application(_, start_response):
    relay()
    start_response("200 OK", [])
    return []


for _ in range(3):
    relay()
