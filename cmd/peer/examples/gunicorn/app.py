import requests
from flask import Flask
from peerhq import Agent, Lock
from peerhq.requests import ServiceAdapter

app = Flask(__name__)
session = requests.Session()  # each worker gets its own connections, even with --preload
session.mount("http://web/", ServiceAdapter(Agent(), "web", timeout=2))


@app.get("/health")
def health() -> str:
    return "ok"


@app.get("/orders")
def orders() -> str:
    response = session.get("http://web/orders")
    response.raise_for_status()
    return response.text


def relay(lock: Lock) -> None:
    print("leading with fence", lock.fence, flush=True)
    while not lock.lost.wait(1):
        ...  # do one short piece of work here
        lock.extend()
    print("stopped leading", flush=True)
