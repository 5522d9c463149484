"""Checks a package's reaction to every error of proto/api/status.def against docs/errors.md.

A scripted server fails the first attempt of a write with the error that its key names. A test
class inherits from Errors, and sets `command` to its driver and `table` to its table of errors.
"""

import collections
import concurrent.futures
import os
import re

import grpc

from tests.harness.error_page import retry_classes
from tests.lib.drivers import ROOT, Driver, Failed

# What a client does, by the error's retry class in the manual.
REACTIONS = {"yes": "retried with a new ID", "unknown outcome": "retried with the same ID",
             "after a fix": "rejected", "applied": "applied"}
EXCEPTIONS = {
    "CANCELED": "retried with the same ID",  # etcd also sends it for a pending write
    "REQUEST_ID_EXPIRED": "retried with a new ID",  # no earlier attempt is in doubt
    "NEEDS_VERSION_6": "retried with a new ID",  # the member lags behind the one that issued it
    "AUTH_OLD_REVISION": "retried with a new ID",  # the fix is the client's to make
    "RESPONSE_TOO_LARGE": "applied",  # earlier kvd versions send it for a write
    "LEARNER_NOT_READY": "rejected",  # only of membership changes
    "ENROLL_RATE": "rejected",  # only of Enroll, which the packages never call
    "YIELDED": "retried with the same ID",  # likewise
}
LOGINS = ("INVALID_AUTH_TOKEN", "USER_EMPTY", "TOKEN_EXPIRED")


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def statuses():
    """{name: (gRPC code, message)}"""
    rows = re.findall(r'^API_STATUS\((\w+), GRPC_(\w+),((?:\s*"[^"]*")+)\)$',
                      read("proto/api/status.def"), re.M)
    assert len(rows) == read("proto/api/status.def").count("\nAPI_STATUS(")
    return {name: (grpc.StatusCode[code], "".join(re.findall(r'"([^"]*)"', text)))
            for name, code, text in rows if name != "OK"}


class ScriptedServer(grpc.GenericRpcHandler):
    def __init__(self):
        self.statuses = statuses()
        self.request_ids = collections.defaultdict(list)  # of the attempts, by key
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [self])
        self.endpoint = "127.0.0.1:%d" % self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def service(self, details):
        handler = {"NewRequestID": lambda *_: b"\n\x02id", "Put": self.put,
                   "MemberList": lambda *_: b"",
                   "ListTimelines": lambda *_: b"\x12\x09\x09" + b"\x01" * 8,  # an origin
                   "Authenticate": lambda *_: b"\x12\x05token"}.get(details.method.split("/")[-1])
        return handler and grpc.unary_unary_rpc_method_handler(handler)

    def put(self, request, context):
        name = request[2:2 + request[1]].decode()
        self.request_ids[name].append(dict(context.invocation_metadata())["kvd-request-id"])
        if len(self.request_ids[name]) == 1:
            context.abort(*self.statuses[name])
        return b"\n\x02\x18\x01"  # a header with a revision


class Errors:
    command = None
    table = None

    def reactions(self, names, user=""):
        server = ScriptedServer()
        self.addCleanup(server.server.stop, None)
        driver = Driver(self.command, [server.endpoint], user)
        self.addCleanup(driver.close)
        found = {}
        # After KEY_UNLISTED, a client may replace its connection in the background, which would
        # interrupt a later write.
        for name in sorted(names, key=lambda name: name == "KEY_UNLISTED"):
            try:
                driver("put", name)
                first, second = server.request_ids[name]
                found[name] = "retried with %s ID" % ("the same" if first == second else "a new")
            except Failed as failed:
                found[name] = str(failed).split(":")[0]
        return found

    def test_each_text_in_the_table_begins_a_message_of_the_server(self):
        texts = re.findall(r'"((?:etcdserver|kvd|auth): [^"]+)"', read(self.table))
        self.assertGreater(len(texts), 15)
        messages = [message for _, message in statuses().values()]
        self.assertEqual([text for text in texts
                          if not any(message.startswith(text) for message in messages)], [])

    def test_each_error_is_retried_as_the_manual_says(self):
        retry = retry_classes()
        expected = {name: EXCEPTIONS.get(name) or REACTIONS[retry[message]]
                    for name, (_, message) in statuses().items()}
        if self.table.endswith(".go"):  # clientv3 repeats these calls itself
            for name in ("AUTH_OLD_REVISION", "INVALID_AUTH_TOKEN"):
                expected[name] = "retried with the same ID"
        self.assertEqual({name: reaction for name, reaction in self.reactions(expected).items()
                          if reaction != expected[name]}, {})

    def test_a_client_with_a_password_logs_in_again(self):
        for name, reaction in self.reactions(LOGINS, "app").items():
            self.assertRegex(reaction, "^retried", name)
