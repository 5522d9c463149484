#!/usr/bin/python3
"""The careless team of sharing.py: careless.py KIND TOKEN ENDPOINT...

Runs in its own process until stdin closes, ignores errors and never backs off. Then prints the
numbers of accepted and rejected requests as JSON."""

import collections
import itertools
import json
import os
import struct
import subprocess
import sys
import tempfile
import threading

import grpc
from etcd3 import etcdrpc

PREFIX = b"/careless/"
DATA = {"key": PREFIX + b"data/", "range_end": PREFIX + b"data0"}
WATCHES = 100000
TXN_OPS = 128
OPTIONS = (("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1),
           ("grpc.enable_http_proxy", 0))


class Team:
    def __init__(self, token, endpoints):
        self.token, self.endpoints = token, endpoints
        self.outcomes = collections.Counter()

    def connect(self, number, *options):
        return grpc.insecure_channel(self.endpoints[number % len(self.endpoints)],
                                     options=OPTIONS + options)

    def repeat(self, clients, method, request):
        """Each client sends request(), one at a time, and does not decode the response."""
        def run(channel):
            call = channel.unary_unary("/etcdserverpb.KV/" + method)
            while True:
                try:
                    call(request().SerializeToString(), metadata=(("token", self.token),))
                    self.outcomes["accepted"] += 1
                except grpc.RpcError:
                    self.outcomes["rejected"] += 1

        for number in range(clients):
            threading.Thread(target=run, args=(self.connect(number),), daemon=True).start()

    def fill(self):
        value, numbers = os.urandom(256 << 10), itertools.count()
        self.repeat(6, "Put", lambda: etcdrpc.PutRequest(
            key=PREFIX + b"fill/%d" % next(numbers), value=value))

    def rewrite(self):
        request = etcdrpc.PutRequest(key=PREFIX + b"large", value=os.urandom(1 << 20))
        self.repeat(6, "Put", lambda: request)

    def ranges(self):
        self.repeat(12, "Range", lambda: etcdrpc.RangeRequest(**DATA))

    def stall(self):
        """Without a read, gRPC leaves the stream's flow-control window closed."""
        def run(channel):
            call = channel.unary_stream("/etcdserverpb.KV/Range")
            while True:
                call(etcdrpc.RangeRequest(**DATA).SerializeToString(),
                     metadata=(("token", self.token),)).code()
                self.outcomes["rejected"] += 1

        for number in range(60):
            channel = self.connect(number, ("grpc.http2.bdp_probe", 0))
            threading.Thread(target=run, args=(channel,), daemon=True).start()

    def transactions(self):
        """The put sends the sorted reads through the Raft log, so every member runs them. One
        read is within kvd's work limit and is paced; 127 exceed it and are rejected."""
        largest = etcdrpc.RequestOp(request_range=etcdrpc.RangeRequest(
            limit=1, keys_only=True, sort_target="VALUE", sort_order="DESCEND", **DATA))
        put = etcdrpc.RequestOp(request_put=etcdrpc.PutRequest(key=PREFIX + b"done"))
        allowed = etcdrpc.TxnRequest(success=[largest, put])
        excessive = etcdrpc.TxnRequest(success=[largest] * (TXN_OPS - 1) + [put])
        self.repeat(3, "Txn", lambda: allowed)
        self.repeat(3, "Txn", lambda: excessive)

    def watches(self):
        """curl creates them: Python's gRPC would need longer than the measurement."""
        for number, endpoint in enumerate(self.endpoints):
            with tempfile.TemporaryFile() as body:
                for key in range(number, WATCHES, len(self.endpoints)):
                    request = etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(
                        key=PREFIX + b"watched/%d" % (key % 1000))).SerializeToString()
                    body.write(struct.pack(">BI", 0, len(request)) + request)
                body.seek(0)
                subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", "curl", "--silent",
                     "--http2-prior-knowledge", "--data-binary", "@-", "--output", os.devnull,
                     "--header", "content-type: application/grpc", "--header", "te: trailers",
                     "--header", "token: " + self.token,
                     "http://%s/etcdserverpb.Watch/Watch" % endpoint],
                    stdin=body, stdout=subprocess.DEVNULL)
        keys = itertools.cycle(range(1000))
        self.repeat(1, "Put", lambda: etcdrpc.PutRequest(key=PREFIX + b"watched/%d" % next(keys)))


def main():
    team = Team(sys.argv[2], sys.argv[3:])
    getattr(team, sys.argv[1])()
    print("ready", flush=True)
    sys.stdin.read()
    print(json.dumps(dict(team.outcomes)), flush=True)
    os._exit(0)  # the threads are inside calls


if __name__ == "__main__":
    main()
