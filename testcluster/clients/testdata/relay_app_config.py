"""Tells the test when a gunicorn worker has loaded relay_app."""

import os


def post_worker_init(_):
    os.write(1, b"ready\n")
