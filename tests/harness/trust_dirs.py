"""Looks into the trust directories of managed members, and kills members while they write there."""

import concurrent.futures
import glob
import hashlib
import itertools
import os
import re
import signal
import socket
import ssl
import subprocess
import time
from typing import Any, Callable, Iterable

from tests.harness.cluster import eventually
from tests.harness.secure import read, shifted

SECONDS = 120
LOADED = "loaded the failpoints file"
# Repeating these three lets a member complete one more file in each round.
FILE_STEPS = ("trust-write", "trust-rename", "trust-renamed")


def openssl(*arguments: str, data: bytes = b"", days: int = 0) -> bytes:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True,
                          env=shifted(days), timeout=SECONDS, check=True).stdout


def path_in(member: Any, name: str) -> str:
    return os.path.join(member.trust_dir, name)


def trusted_cas(member: Any) -> list[bytes]:
    return re.findall(rb"-----BEGIN.*?-----END CERTIFICATE-----\n", read(path_in(member, "ca.crt")),
                      flags=re.DOTALL)


def ca_keys(member: Any) -> dict[str, bytes]:
    return {os.path.basename(path): read(path) for path in glob.glob(path_in(member, "*ca.key"))}


def member_context(member: Any) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=path_in(member, "ca.crt"))
    context.load_cert_chain(path_in(member, "member.crt"), path_in(member, "member.key"))
    return context


def presented(member: Any, port: int) -> bytes:
    """The DER certificate of a new connection."""
    context = member_context(member)
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), SECONDS),
                             server_hostname="127.0.0.1") as connection:
        return connection.getpeercert(binary_form=True) or b""


def stored(member: Any) -> bytes:
    return ssl.PEM_cert_to_DER_cert(read(path_in(member, "member.crt")).decode())


def public_key_id(der: bytes) -> bytes:
    return hashlib.sha256(openssl("x509", "-inform", "DER", "-noout", "-pubkey", data=der)).digest()


def arm(member: Any, failpoints: str) -> None:
    """Returns when a running member has read them."""
    path = member.variables["KVD_FAILPOINT_FILE"]

    def has_started() -> bool:
        """A member that is still starting reads the file without logging it."""
        with socket.create_connection(("127.0.0.1", member.client_port), SECONDS):
            return True

    eventually("the member listens", lambda: not member.running() or has_started(), SECONDS)
    n_before = member.log_text().count(LOADED) if member.running() else 0
    with open(path + ".draft", "w", encoding="ascii") as file:
        file.write(failpoints + "\n")
    os.rename(path + ".draft", path)
    eventually("the failpoints are armed",
               lambda: not member.running() or member.log_text().count(LOADED) > n_before, SECONDS)


def with_kills(cluster: Any, victim: Any, points: Iterable[str], action: Callable[[], Any],
               is_done: Callable[[], bool] = lambda: True) -> list[str]:
    """Kills the victim at each failpoint in turn and restarts it, until the action has returned and
    is_done() holds. Returns the failpoints that killed it."""
    upcoming = itertools.chain(points, itertools.repeat(""))
    point = next(upcoming)
    hit = []
    arm(victim, point + "=crash")
    deadline = time.monotonic() + SECONDS
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(action)
        while not (running.done() and (running.exception() or is_done())):
            assert time.monotonic() < deadline, "no progress after %s" % hit
            if not victim.running():
                assert victim.process.returncode == -signal.SIGKILL, victim.log_tail()
                hit.append(point)
                point = next(upcoming)
                arm(victim, point and point + "=crash")
                cluster.start(victim)
            time.sleep(0.01)
        running.result()
    arm(victim, "seed=1")
    if not victim.running():
        cluster.start(victim)
    return hit


def files_with_key(folder: str, pem: bytes) -> list[str]:
    """The files below the folder that contain this EC private key, as PEM or as a number."""
    secret = openssl("ec", "-outform", "DER", data=pem)[7:39]
    forms = (secret, pem.splitlines()[1], secret.hex().encode())
    found = []
    for directory, _, names in os.walk(folder):
        for path in (os.path.join(directory, name) for name in names):
            try:
                content = read(path)
            except FileNotFoundError:
                continue
            if any(form in content for form in forms):
                found.append(os.path.relpath(path, folder))
    return sorted(found)
