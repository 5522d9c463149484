"""A DNS server for one test, with address and SRV records that the test can change.

glibc queries the server in /etc/resolv.conf on port 53. The test therefore runs in private mount
and network namespaces; see run_isolated.
"""

import contextlib
import os
import socket
import struct
import subprocess
import sys
import threading

from tests.harness.cluster import WORK

INSIDE = "KVD_TEST_NAMESPACE"
SETTINGS = os.path.join(WORK, "resolv.conf")
ADDRESS = "127.0.0.53"
SILENT = "127.0.0.54"

A, AAAA, SRV = 1, 28, 33
NO_ERROR, NO_SUCH_NAME = 0, 3


def is_isolated():
    """Whether run_isolated has restarted this program."""
    return INSIDE in os.environ


def may_run_isolated():
    return subprocess.run(
        ["unshare", "--mount", "--net", "true"], capture_output=True, check=False).returncode == 0


def run_isolated():
    """Restarts the program in private namespaces, if that is permitted."""
    if INSIDE not in os.environ and may_run_isolated():
        os.environ[INSIDE] = "1"
        os.execvp("unshare", ["unshare", "--mount", "--net", sys.executable, *sys.argv])
    if INSIDE in os.environ:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        use_servers()
        subprocess.run(["mount", "--bind", SETTINGS, "/etc/resolv.conf"], check=True)


def use_servers(*addresses):
    """Makes programs use these DNS servers."""
    os.makedirs(WORK, exist_ok=True)
    with open(SETTINGS, "w", encoding="ascii") as file:
        file.write("".join("nameserver %s\n" % address for address in addresses))


@contextlib.contextmanager
def dead_server():
    """A server that receives queries and never responds, as behind a firewall."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind((SILENT, 53))
        yield


def encode(name):
    return b"".join(bytes([len(part)]) + part.encode() for part in name.split(".")) + b"\0"


class Names:
    """Responds from two tables that the test changes. Use it in a with statement."""

    def __init__(self):
        self.hosts = {}     # name: address, or several
        self.services = {}  # "_etcd-server._tcp.example": [(host, port)]
        self.unanswered = set()  # names whose queries get no response
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((ADDRESS, 53))
        self.thread = threading.Thread(target=self.serve, daemon=True)

    def __enter__(self):
        use_servers(ADDRESS)
        self.thread.start()
        return self

    def __exit__(self, kind, error, trace):
        self.socket.sendto(b"", (ADDRESS, 53))  # stops the server
        self.thread.join()
        self.socket.close()

    def serve(self):
        query, sender = self.socket.recvfrom(512)
        while query:
            answer = self.answer(query)
            if answer:
                self.socket.sendto(answer, sender)
            query, sender = self.socket.recvfrom(512)

    def records(self, name, kind):
        if kind in (A, AAAA):
            addresses = self.hosts.get(name, ())
            family = socket.AF_INET if kind == A else socket.AF_INET6
            return [socket.inet_pton(family, address)
                    for address in ([addresses] if isinstance(addresses, str) else addresses)
                    if (":" in address) == (kind == AAAA)]
        if kind == SRV:
            return [struct.pack("!HHH", 0, 0, port) + encode(host)
                    for host, port in self.services.get(name, [])]
        return []

    def answer(self, query):
        parts, at = [], 12
        while query[at]:
            parts.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        name, (kind,) = ".".join(parts), struct.unpack("!H", query[at + 1:at + 3])
        if name in self.unanswered:
            return None
        found = self.records(name, kind)
        known = found or name in self.hosts or name in self.services
        header = struct.pack("!HHHHHH", struct.unpack("!H", query[:2])[0],
                             0x8580 | (NO_ERROR if known else NO_SUCH_NAME), 1, len(found), 0, 0)
        return header + query[12:at + 5] + b"".join(
            b"\xc0\x0c" + struct.pack("!HHIH", kind, 1, 0, len(data)) + data for data in found)
