"""Runs one request at a time, each in a new process, as RQ runs jobs. The listen backlog is the queue."""

import sys
from socketserver import ForkingMixIn
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

from shop import application


class Queue(ForkingMixIn, WSGIServer):
    max_children = 1
    request_queue_size = 128


class QuietHandler(WSGIRequestHandler):
    def log_request(self, code: object = None, size: object = None) -> None:
        pass


make_server("127.0.0.1", int(sys.argv[1]), application, Queue, QuietHandler).serve_forever()
