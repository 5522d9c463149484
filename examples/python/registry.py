#!/usr/bin/python3
"""Registers an instance and prints all live ones. Usage: registry.py ENDPOINTS NAME ADDRESS"""

import sys
import threading
import time

import kvd


def register(client: kvd.Client, name: str, address: str) -> None:
    while True:
        try:
            with client.lease(ttl=10) as lease:
                client.put("/services/web/" + name, address, lease=lease.id)
                lease.lost.wait()
        except kvd.Error as error:
            print("not registered:", error, file=sys.stderr)
            time.sleep(1)


client = kvd.Client(sys.argv[1])
threading.Thread(target=register, args=(client, *sys.argv[2:]), daemon=True).start()
with client.view("/services/web/") as view:
    for instances in view:
        print(*sorted(address.decode() for address in instances.values()), flush=True)
