"""Locks, fenced writes and exactly-once writes for kvd.

    with kvd.Client("10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379") as client:
        with client.lock("deploy", wait=60) as lock:
            lock.put("app/version", "42")  # raises LockLost if the lock was lost
"""

from ._client import Client
from ._errors import Error, LockBusy, LockLost, Rejected, ReplyLost, Unavailable, UnknownOutcome
from ._keys import Compare, Delete, Get, KeyValue, Put, Result, TxnResult
from ._lock import Lock

__all__ = [
    "Client", "Compare", "Delete", "Error", "Get", "KeyValue", "Lock", "LockBusy", "LockLost",
    "Put", "Rejected", "ReplyLost", "Result", "TxnResult", "Unavailable", "UnknownOutcome",
]
