"""Helpers for the tests of kvctl login and of the renewal of its files."""

import glob
import hashlib
import json
import os
import subprocess
from typing import Any

from tests.harness.managed import ManagedMember, Result, User, run
from tests.harness.secure import KVCTL, read, shifted

WAIT = ("--wait", "50s")  # for rotate-ca on a loaded machine


def openssl(*arguments: str) -> bytes:
    return subprocess.run(["openssl", *arguments], capture_output=True, check=True).stdout


def key_id(user: User) -> str:
    key = user.credentials()["key"]
    return hashlib.sha256(openssl("pkey", "-in", key, "-pubout", "-outform", "DER")).hexdigest()


def listed(admin: Any) -> dict[str, dict[str, Any]]:
    keys = json.loads(admin.kvctl("cert", "list", "-w", "json").stdout)["keys"]
    return {key["id"]: key for key in keys}


def count_cas(user: User) -> int:
    return int(read(user.credentials()["cacert"]).count(b"BEGIN CERTIFICATE"))


def shorten(user: User, member: ManagedMember, days: int = -1) -> bytes:
    """Replaces the user's certificate with one that ends in so many days, and returns it."""
    files = user.credentials()
    path = files["cert"]
    text = run(["openssl", "req", "-x509", "-config", os.devnull, "-key", files["key"],
                "-subj", "/CN=" + json.loads(read(user.contexts_file))["current"],
                "-CA", os.path.join(member.trust_dir, "ca.crt"),
                "-CAkey", os.path.join(member.trust_dir, "ca.key"), "-days", str(days + 2)],
               shifted(-2)).stdout.encode()
    old = os.stat(path)
    with open(path + ".new", "wb") as file:
        file.write(text)
        os.fchown(file.fileno(), old.st_uid, old.st_gid)
        os.fchmod(file.fileno(), old.st_mode)
    os.rename(path + ".new", path)
    return text


def killed_at(step: int, user: User, *arguments: str) -> bool:
    """Kills kvctl at one of its fsync calls, which surround each rename. Returns False if it
    succeeded before that."""
    result = run(["strace", "-o", os.devnull, "-e", "trace=fsync", "-e",
                  "inject=fsync:signal=KILL:when=%d" % step, KVCTL, *arguments],
                 user.environment, check=False)
    assert result.returncode in (0, -9, 137), result.stderr
    return result.returncode != 0


def with_clock(offset: str, user: User, *arguments: str) -> Result:
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
    return run([KVCTL, *arguments], dict(user.environment, LD_PRELOAD=library, FAKETIME=offset,
                                         FAKETIME_DONT_FAKE_MONOTONIC="1"), check=False)
