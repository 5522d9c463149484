#!/usr/bin/python3
"""Registers an instance and prints all live ones. Usage: registry.py ENDPOINTS NAME ADDRESS"""

import sys

import kvd

endpoints, name, address = sys.argv[1:]
with kvd.Client(endpoints) as client, client.register("/services/web/" + name, address):
    for instances in client.view("/services/web/"):
        print(*sorted(value.decode() for value in instances.values()), flush=True)
