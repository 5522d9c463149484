"""A server that claims any cluster identity, and answers a read with who has reached it."""

import concurrent.futures

import grpc

from tests.harness import api

NEW_CLUSTER = {"origin": 7, "cluster": 1, "rank": 0, "revision": 5}


class FakeMember(grpc.GenericRpcHandler):
    def __init__(self, name, address, credentials=None):
        self.name, self.address, self.credentials = name, address, credentials
        self.identity = NEW_CLUSTER
        self.start()

    def start(self):
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [self])
        if self.credentials:
            self.server.add_secure_port(self.address, self.credentials)
        else:
            self.server.add_insecure_port(self.address)
        self.server.start()

    def stop(self):
        self.server.stop(None).wait()

    def read(self, _, call):
        users = [name.decode() for name in call.auth_context().get("x509_common_name", ())]
        users += [bytes.fromhex(value).decode() for key, value in call.invocation_metadata()
                  if key == "token"]
        value = " as ".join([self.name, *users]).encode()
        return {"count": 1, "kvs": [{"key": b"key", "value": value}]}

    def authenticate(self, request, _):
        return {"token": ("%s:%s" % (request.name, request.password)).encode().hex()}

    def list_timelines(self, *_):
        origin, rank = self.identity["origin"], self.identity.get("rank")
        return {"timelines": {"origin": origin, "items": [{"id": origin}]},
                "succession": None if rank is None else {"rank": rank}}

    def service(self, details):
        if details.method == "/kvd.v1.History/NewRequestID":
            return grpc.unary_unary_rpc_method_handler(lambda *_: b"\n\x02id")
        fields = {"/etcdserverpb.KV/Range": self.read,
                  "/etcdserverpb.Auth/Authenticate": self.authenticate,
                  "/etcdserverpb.Cluster/MemberList": lambda *_: {},
                  "/kvd.v1.History/ListTimelines": self.list_timelines}.get(details.method)
        if fields is None:
            return None
        method = api.methods[details.method[1:]]
        header = {"cluster_id": self.identity["cluster"], "member_id": 1, "raft_term": 1,
                  "revision": self.identity["revision"]}
        return grpc.unary_unary_rpc_method_handler(
            lambda request, call: method.reply(header=header, **fields(request, call)),
            method.request.FromString, method.reply.SerializeToString)
