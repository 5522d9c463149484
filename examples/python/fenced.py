#!/usr/bin/python3
"""Writes a key only while holding a lock. If another client acquired the lock while this program
was paused, nothing is written. Requires the etcd3 package (Debian: python3-etcd3).

    echo VALUE | fenced.py HOST:PORT LOCK KEY
"""

import sys
import threading

import etcd3

TTL_SECONDS = 10


def keep_alive(lease, stop):
    while not stop.wait(TTL_SECONDS / 3):
        lease.refresh()


def acquire(client, name, lease):
    """Returns the lock's key and its fencing token, which increases with each holder.

    This is etcd's recipe, so that kvctl lock, etcdctl lock and the libraries of other languages
    share one wait queue. etcd3's own client.lock() excludes only other users of etcd3."""
    key = "%s/%x" % (name, lease.id)
    client.put(key, "", lease)
    token = client.get(key)[1].create_revision
    while True:
        before = [meta for _, meta in client.get_prefix(name + "/", keys_only=True)
                  if meta.create_revision < token]
        if not before:
            return key, token
        last = max(before, key=lambda meta: meta.create_revision)
        events, cancel = client.watch(last.key, start_revision=last.mod_revision + 1)
        next(event for event in events if isinstance(event, etcd3.events.DeleteEvent))
        cancel()


def write(client, name, key):
    lease = client.lease(TTL_SECONDS)
    stop = threading.Event()
    threading.Thread(target=keep_alive, args=(lease, stop), daemon=True).start()
    try:
        lock, token = acquire(client, name, lease)
        print("token", token, flush=True)  # also pass it to external resources

        value = sys.stdin.readline().rstrip("\n")  # the work, which may take long

        written, _ = client.transaction(
            compare=[client.transactions.create(lock) == token],
            success=[client.transactions.put(key, value)],
            failure=[])
        if not written:
            sys.exit("the lock %s was lost, nothing was written" % name)
        print("written")
    finally:
        stop.set()
        lease.revoke()


def main():
    if len(sys.argv) != 4:
        sys.exit("usage: fenced.py HOST:PORT LOCK KEY")
    host, port = sys.argv[1].rsplit(":", 1)
    write(etcd3.client(host=host, port=int(port)), *sys.argv[2:])


if __name__ == "__main__":
    main()
