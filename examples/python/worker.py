#!/usr/bin/python3
"""Works only while it is the elected leader. Usage: worker.py NAME"""

import sys
import time

import kvd


def work(leader: kvd.Leadership) -> None:
    print("leading with token", leader.token, flush=True)
    while not leader.lost.wait(1):
        leader.put("/app/last-run", f"{name} {time.time()}")  # fenced


name, = sys.argv[1:]
with kvd.Client.from_context() as client:
    client.lead("/locks/app/scheduler", name, work, ttl=10)
