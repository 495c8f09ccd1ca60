"""Detects uWSGI, which by default forks its workers without notifying Python.

Such a fork does not reset the GIL, so a worker hangs if another thread was using or waiting for it.
"""

import os
import sys

from ._errors import log

FORK_HOOKS = "py-call-uwsgi-fork-hooks"


def may_fork_without_hooks() -> bool:
    """Reports whether uWSGI has yet to fork its workers from this process."""
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    return worker_id is not None and worker_id() == 0


def warn_before_unsafe_fork(call: str) -> None:
    """Logs a warning if the threads of a long-running call could make uWSGI's workers hang."""
    if not may_fork_without_hooks():
        return
    uwsgi = sys.modules["uwsgi"]
    forks_workers = uwsgi.masterpid() in (0, os.getpid())  # a mule or a spooler has no worker id either
    if forks_workers and FORK_HOOKS not in uwsgi.opt:
        log.warning(
            "%s was called before uWSGI forked, so its workers may hang; "
            "call it in @postfork, or pass --%s or --lazy-apps to uWSGI",
            call,
            FORK_HOOKS,
        )
