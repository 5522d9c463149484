"""A bug that kills any program that applies the put of a certain key with a lease.

It is a library for LD_PRELOAD, so it affects kvd and the restore in kvctl alike.
"""

import json
import os
import subprocess
from typing import Any

ABORTS = "/fatal-abort"  # the endings of such keys
FAULTS = "/fatal-fault"

# The state machine looks for the last slash of each key that has a lease.
SOURCE = """
#include <stdlib.h>
#include <string.h>

static int ends_with(const char *text, size_t n, const char *ending)
{
    return n >= strlen(ending) && memcmp(text + n - strlen(ending), ending, strlen(ending)) == 0;
}

void *memrchr(const void *bytes, int c, size_t n)
{
    const char *text = bytes;

    if (c == '/' && ends_with(text, n, "%s")) {
        abort();
    }
    if (c == '/' && ends_with(text, n, "%s")) {
        *(volatile int *)8 = 1;
    }
    while (n-- > 0) {
        if (text[n] == (char)c) {
            return (void *)(text + n);
        }
    }
    return NULL;
}
""" % (ABORTS, FAULTS)


def build(directory: str) -> str:
    """Returns the library's path."""
    library = os.path.join(os.path.abspath(directory), "fatal_bug.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-o", library, "-"], input=SOURCE,
                   text=True, check=True)
    return library


def events(log: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in log.splitlines() if '"event":"apply-failed"' in line]


def place(event: dict[str, Any]) -> str:
    """The value for --stop-before."""
    return "%d:%d" % (event["entry"], event["position"])
