#!/usr/bin/python3
"""Works only while it is the elected leader. Usage: worker.py ENDPOINTS NAME"""

import sys
import time

import kvd

endpoints, name = sys.argv[1:]
with kvd.Client(endpoints) as client:
    while True:
        try:
            with client.campaign("scheduler", name, ttl=10) as leader:
                print("leading with token", leader.token, flush=True)
                while not leader.lost.wait(1):
                    leader.put("/last-run", f"{name} {time.time()}")  # fenced
        except (kvd.LockLost, kvd.Unavailable, kvd.UnknownOutcome) as error:
            print("not leading:", error, flush=True)
