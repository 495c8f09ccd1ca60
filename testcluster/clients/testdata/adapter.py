"""The driver for Python's HTTP adapters; see ../adapter_driver_test.go. Its argument names the library."""

import asyncio
import functools
import importlib
import json
import logging
import os
import ssl
import sys
import threading

import peerhq

NAME, _, RUNTIME = sys.argv[1].partition("-")
library = importlib.import_module(NAME)
adapters = importlib.import_module("peerhq." + NAME)
agent = peerhq.AsyncAgent() if RUNTIME == "asyncio" else peerhq.Agent()
LIBRARY_ERROR = library.RequestException if NAME == "requests" else library.TransportError


@functools.cache
def client_for(settings):
    settings = json.loads(settings)
    service = settings["service"]
    options = {name: settings[name] for name in ("tags", "host_tags", "policy") if name in settings}
    if settings.get("keyed"):
        options["key"] = lambda request: request.headers.get("X-User")
    timeout = settings["timeout_ms"] / 1000
    ca = settings.get("ca")
    if NAME == "requests":
        session = library.Session()
        adapter = adapters.ServiceAdapter(agent, service, timeout=timeout, **options)
        session.mount(f"{'https' if ca else 'http'}://{service}", adapter)  # without its slash, it gets other hosts too
        return functools.partial(session.request, verify=ca or True)
    options["verify"] = ssl.create_default_context(cafile=ca) if ca else False
    Client, Transport = library.Client, adapters.ServiceTransport
    if RUNTIME == "asyncio":
        Client, Transport = library.AsyncClient, adapters.AsyncServiceTransport
    return Client(transport=Transport(agent, service, **options), timeout=timeout, follow_redirects=True).request


async def async_chunks(body):
    yield body


def prepare(line):
    call = json.loads(line)
    body = call.get("body", "").encode() or None
    if call.get("stream"):
        body = async_chunks(body) if RUNTIME == "asyncio" else iter([body])
    options = {"headers": call.get("headers"), "data" if NAME == "requests" else "content": body}
    return functools.partial(client_for(json.dumps(call["client"])), call["method"], call["url"], **options)


def show(result):
    if isinstance(result, Exception):
        line = f"{'error' if isinstance(result, LIBRARY_ERROR) else 'foreign error'} {result!r}"
    else:
        line = f"{result.status_code} {result.text}"
    os.write(1, f"{line}\n".encode())


def send(request):
    try:
        show(request())
    except Exception as error:
        show(error)


async def send_async(request):
    try:
        show(await request())
    except Exception as error:
        show(error)


logging.basicConfig()
loop = asyncio.new_event_loop()
if RUNTIME == "asyncio":
    threading.Thread(target=loop.run_forever, daemon=True).start()
for line in sys.stdin:
    if line == "fork\n":  # the child takes over
        if os.fork():
            os.wait()
            break
        os.write(1, b"forked\n")
    elif RUNTIME == "asyncio":
        asyncio.run_coroutine_threadsafe(send_async(prepare(line)), loop)
    else:
        threading.Thread(target=send, args=[prepare(line)]).start()
