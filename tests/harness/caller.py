"""Calls any RPC with a serialized request and an optional auth token."""

import grpc

from tests.harness.client import CHANNEL_OPTIONS
from tests.harness.wire import find, message


class Caller:
    def __init__(self, endpoint):
        self.channel = grpc.insecure_channel(endpoint, options=CHANNEL_OPTIONS)

    def close(self):
        self.channel.close()

    def ask(self, method, request, token=None):
        """The reply, or the text of the refusal."""
        path = "/" + method if "." in method.split("/")[0] else "/etcdserverpb." + method
        metadata = (("token", token),) if token else ()
        try:
            if method in ("Watch/Watch", "Lease/LeaseKeepAlive"):
                return self.first(self.channel.stream_stream(path)(
                    iter((request,)), metadata=metadata, timeout=5)), ""
            if method.endswith("/Observe"):
                return self.observe(path, request, metadata)
            return self.channel.unary_unary(path)(request, metadata=metadata, timeout=5), ""
        except grpc.RpcError as error:
            return None, error.details() or str(error.code())

    @staticmethod
    def first(replies):
        for reply in replies:
            replies.cancel()
            return reply
        return b""

    def observe(self, path, request, metadata):
        """Nobody leads, so that silence is permission."""
        replies = self.channel.unary_stream(path)(request, metadata=metadata, timeout=0.3)
        try:
            return self.first(replies), ""
        except grpc.RpcError as error:
            silent = error.code() == grpc.StatusCode.DEADLINE_EXCEEDED
            return (b"", "") if silent else (None, error.details())

    def token(self, name):
        reply, why = self.ask("Auth/Authenticate", message((1, name), (2, name)))
        assert reply is not None, "%s: %s" % (name, why)
        return find(reply, 2).decode()
