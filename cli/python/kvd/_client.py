"""The entry point: options, connections and locks."""

import math
import threading
import weakref
from typing import Optional, Sequence

from ._cluster import Cluster, login_request
from ._keys import Keys
from ._links import Path, Tls
from ._lock import Lock
from ._members import parse
from ._wire import as_bytes

_EXCLUSIVE, _SHARED, _SLOTS = range(3)
_WAIT_MAX = 1e9  # seconds; longer waits are unlimited


class Client(Keys):
    """A client of a cluster, safe to share between threads. It connects on the first call.

    endpoints lists all members, as a sequence or separated by commas. TLS is used for https://
    endpoints and if a file is given; key_file defaults to cert_file. The files are read again
    for each new connection. timeout is the time in seconds for which a call is retried.
    """

    def __init__(self, endpoints: str | Sequence[str] = "127.0.0.1:2379", *,
                 user: Optional[str] = None, password: Optional[str] = None,
                 ca_file: Optional[Path] = None, cert_file: Optional[Path] = None,
                 key_file: Optional[Path] = None, timeout: float = 30.0) -> None:
        listed = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        parsed = [parse(endpoint, bool(ca_file or cert_file)) for endpoint in listed]
        if not parsed:
            raise ValueError("at least one endpoint is required")
        if key_file and not cert_file:
            raise ValueError("key_file requires cert_file")
        if not timeout > 0:
            raise ValueError("timeout must be a positive number of seconds")
        login = login_request(user, password)
        tls = Tls(ca_file, key_file or cert_file, cert_file)
        super().__init__(Cluster(parsed, tls, login, timeout))
        self._locks: weakref.WeakSet[Lock] = weakref.WeakSet()
        self._mutex = threading.Lock()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends all calls. Locks that were not released are lost, and expire with their leases."""
        with self._mutex:
            locks = list(self._locks)
        for lock in locks:
            lock._lose("the client was closed")
        self._cluster.close()

    def lock(self, name: str | bytes, *, shared: bool = False, slots: Optional[int] = None,
             wait: Optional[float] = None, ttl: int = 30, owner: Optional[str] = None) -> Lock:
        """Acquires a lock: exclusive, shared, or one of the slots of a semaphore.

        Raises LockBusy after wait seconds; 0 only tries, and None waits indefinitely. If this
        process dies, the lock becomes free after ttl seconds. owner is shown by kvctl lock show.
        Locks are not reentrant: a second call waits for the first lock like any other client.
        """
        if slots is not None and (shared or not 1 <= slots < 2**32):
            raise ValueError("slots must be at least 1, and cannot be combined with shared")
        if wait is not None and not wait >= 0:
            raise ValueError("wait must not be negative; None waits indefinitely")
        if not isinstance(ttl, int) or ttl < 1:
            raise ValueError("ttl must be a positive whole number of seconds")
        lock = Lock(self._cluster, as_bytes(name))
        with self._mutex:
            self._locks.add(lock)
        lock._acquire(_SLOTS if slots else _SHARED if shared else _EXCLUSIVE, slots or 0,
                      math.inf if wait is None or wait > _WAIT_MAX else wait, ttl, owner)
        return lock
