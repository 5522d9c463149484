"""Free ports on loopback, below the range from which the kernel gives ports to clients.

Each port is reserved by binding an abstract Unix socket that is named after it. This separates all
test programs on the machine, also those of different checkouts.
"""

import os
import random
import socket

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LOWEST, HIGHEST = 20000, 29999
TRIES = 1000

held = []  # reservations: released when this process ends


def take():
    """Returns a port that nobody listens on and no other test program will take."""
    for _ in range(TRIES):
        port = random.randint(LOWEST, HIGHEST)
        lock = socket.socket(socket.AF_UNIX)
        try:
            lock.bind("\0kvd-test-port-%d" % port)
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            lock.close()
            continue
        held.append(lock)
        return port
    raise RuntimeError("no free port between %d and %d" % (LOWEST, HIGHEST))
