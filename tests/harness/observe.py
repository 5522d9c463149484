"""Reads a member's HTTP endpoints, server log and files."""

import hashlib
import json
import os
import urllib.error
import urllib.request


def fetch(member, path, timeout=5):
    """The status and body of an HTTP endpoint."""
    try:
        with urllib.request.urlopen(member.client_url + path, timeout=timeout) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def events(member, name):
    lines = [json.loads(line) for line in member.log_text().splitlines() if line.startswith("{")]
    return [line for line in lines if line.get("event") == name]


def tree(folder):
    """Mode, size, modification time and content hash of everything in a directory."""
    found = {}
    for parent, folders, files in os.walk(folder):
        for name in folders + files:
            path = os.path.join(parent, name)
            stat = os.lstat(path)
            content = b""
            if name in files:
                with open(path, "rb") as file:
                    content = hashlib.sha256(file.read()).digest()
            found[os.path.relpath(path, folder)] = (
                stat.st_mode, stat.st_size, stat.st_mtime_ns, content)
    return found
