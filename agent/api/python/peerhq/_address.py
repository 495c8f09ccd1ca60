"""Where the agent listens."""

import os
import socket
import stat
from typing import NamedTuple
from urllib.parse import urlsplit

DEFAULT_PORT = 7980
SYSTEM_DIRS = ("/run/peer", "/var/run/peer")


def join_host_port(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


class Endpoint(NamedTuple):
    """A TCP address, or a unix socket if `path` is set."""

    host: str = "127.0.0.1"
    port: int = DEFAULT_PORT
    path: str = ""
    tls: bool = False
    prefix: str = ""

    def __str__(self) -> str:
        return self.path or join_host_port(self.host, self.port)


def parse_address(address: str) -> Endpoint:
    """Parses the forms that `peer --addr` takes."""
    if address.startswith(("/", "unix:")):
        return Endpoint(path=address.removeprefix("unix:").removeprefix("//"))
    url = urlsplit(address if "://" in address else "//" + address)
    ports = {"": DEFAULT_PORT, "http": 80, "https": 443}
    if url.scheme not in ports or url.username is not None or url.query:
        raise ValueError("write the agent's address as HOST:PORT, https://HOST:PORT or unix:///PATH")
    host = url.hostname or "127.0.0.1"
    return Endpoint(host, url.port or ports[url.scheme], tls=url.scheme == "https", prefix=url.path.rstrip("/"))


def default_sockets() -> list[Endpoint]:
    """Returns the socket of the system's agent, and then those of this user's, as `peer` tries them."""
    if os.name != "posix":
        return []
    uid = os.geteuid()
    own = [
        os.path.expandvars("$XDG_RUNTIME_DIR/peer"),
        os.path.expandvars("$TMPDIR/peer"),
        f"/tmp/peer-uid{uid}",
        f"/dev/shm/peer-uid{uid}",
        os.path.expanduser(f"~/.peer-{socket.gethostname()}"),
        f"/run/user/{uid}/peer",
    ]
    return [Endpoint(path=f"{folder}/peer.sock") for folder in [*SYSTEM_DIRS, *filter(_is_own, own)]]


def _is_own(folder: str) -> bool:
    """Reports whether no other user could have put a socket into folder, to pose as the agent."""
    try:
        info = os.lstat(folder)
    except OSError:
        return False
    return stat.S_ISDIR(info.st_mode) and info.st_uid in (0, os.geteuid()) and not info.st_mode & 0o022
