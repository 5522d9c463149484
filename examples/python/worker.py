#!/usr/bin/python3
"""Works only while it is the elected leader. Usage: worker.py ENDPOINTS NAME"""

import sys
import time

import kvd


def work(leader: kvd.Leadership) -> None:
    print("leading with token", leader.token, flush=True)
    while not leader.lost.wait(1):
        leader.put("/last-run", f"{name} {time.time()}")  # fenced


endpoints, name = sys.argv[1:]
with kvd.Client(endpoints) as client:
    client.lead("scheduler", name, work, ttl=10)
