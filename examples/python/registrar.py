#!/usr/bin/python3
"""Holds a registration for a parent process that forks workers, until SIGTERM or the parent's
death. Usage: registrar.py PARENT_PID KEY VALUE"""

import logging
import os
import signal
import sys
import time

import kvd

parent, key, value = sys.argv[1:]
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with kvd.Client.from_context() as client:  # closing it deletes the key
    registration = None
    while os.getppid() == int(parent):
        try:
            registration = registration or client.register(key, value)
        except kvd.Error as error:  # once it has returned, a registration repairs itself
            logging.warning("cannot register %s; retrying: %s", key, error)
        time.sleep(1)
