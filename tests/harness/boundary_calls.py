"""Sends the messages of boundary_values.py to a member: by gRPC, through the JSON gateway, or in
the Go package's pipeline."""

import dataclasses
import functools
import hashlib
import hmac
import http.client
import json
import pathlib
import re
import socket
import ssl
import threading
import time
from typing import Any, Optional

from tests.harness import api, enrolling, wire
from tests.harness.boundary_values import Message, to_json, to_protobuf
from tests.harness.client import CHANNEL_OPTIONS
from tests.harness.cluster import ROOT
from tests.harness.secure import grpc, read

PATIENCE_SECONDS = 90  # after which a call counts as hung
JOIN_SECRET = b"0123456789abcdef" * 4
ENROLLING = ("kvd.v1.Trust/Enroll", "kvd.v1.Discovery/Ask")
PIPELINE_METHODS = {"etcdserverpb.KV/" + name: number
                    for number, name in enumerate(("Range", "Put", "DeleteRange", "Txn"), 1)}
PIPELINE_METADATA = {"token": 5, "kvd-request-id": 6, "kvd-fence": 7}
LEARNED_REPLY_BYTES = 20_000


@dataclasses.dataclass
class Call:
    method: str
    messages: list[Message]
    metadata: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    seconds: float = PATIENCE_SECONDS
    transport: str = "grpc"  # or "json" or "pipeline", if the method has that one
    key: Optional[enrolling.Key] = None  # the caller of a method in ENROLLING
    replies_wanted: Optional[int] = None  # the stream is canceled after so many


@dataclasses.dataclass
class Outcome:
    error: str = ""
    replies: list[Any] = dataclasses.field(default_factory=list)  # only small ones, of gRPC


@functools.cache
def gateway_paths() -> dict[str, str]:
    rows = re.findall(r'(?m)^PATH\("(.*?)", (\w+), "(\w+)"',
                      pathlib.Path(ROOT, "node/gateway/paths.def").read_text())
    etcd = {f"{service.replace('__', '.')}/{method}".lower(): path
            for path, service, method in rows}
    found = {name: etcd.get(name.lower()) or
             name.startswith("kvd.v1.") and name.lower().replace("kvd.v1.", "kvd/")
             for name in api.methods if name not in ENROLLING}
    return {name: "/v3/" + path for name, path in found.items() if path}


def with_proof(message: Message, key: enrolling.Key) -> Message:
    """Signs a request of Discovery.Ask as node/pki/join_secret.c does, unless it has a proof."""
    named = {field.name: value for field, value in message}
    parts = [b"ask", key.id, named.get("nonce", b""), named.get("address", b""),
             b"1" if named.get("invite") else b"0", named.get("name", b""),
             named.get("peer_url", b"")]
    proof = hmac.digest(JOIN_SECRET, b"".join(len(part).to_bytes(8, "big") + part
                                              for part in parts), hashlib.sha256)
    return [(api.message("kvd.v1.AskRequest").DESCRIPTOR.fields_by_name["proof"], proof)] + message


class Connection:
    """`files` has the paths cacert, cert and key, or is empty for a member without TLS."""

    def __init__(self, member: Any, files: dict[str, str]) -> None:
        self.port = member.client_port
        self.tls = None
        if files:
            self.tls = ssl.create_default_context(cafile=files["cacert"])
            self.tls.load_cert_chain(files["cert"], files["key"])
            credentials = grpc.ssl_channel_credentials(
                *(read(files[name]) for name in ("cacert", "key", "cert")))
            self.channel = grpc.secure_channel(member.endpoint, credentials, CHANNEL_OPTIONS)
        else:
            self.channel = grpc.insecure_channel(member.endpoint, CHANNEL_OPTIONS)

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: Any) -> None:
        self.channel.close()

    def send(self, call: Call) -> Outcome:
        """Any answer is fine, but a call without a short deadline must get one."""
        began = time.monotonic()
        if call.method in ENROLLING and self.tls:
            outcome = self.send_enrolling(call)
        elif call.transport == "json" and call.method in gateway_paths():
            body = "".join(json.dumps(to_json(one), ensure_ascii=False) for one in call.messages)
            outcome = self.http(gateway_paths()[call.method], body.encode(errors="surrogateescape"),
                                call.metadata, call.seconds)
        elif call.transport == "pipeline" and call.method in PIPELINE_METHODS:
            outcome = self.send_pipelined(call)
        else:
            outcome = send_grpc(self.channel, call)
        assert time.monotonic() - began < PATIENCE_SECONDS, f"{call.method} got no answer"
        return outcome

    def send_enrolling(self, call: Call) -> Outcome:
        assert call.key is not None
        if call.method.endswith("Ask"):
            call = dataclasses.replace(call, messages=[with_proof(call.messages[0], call.key)])
        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(PATIENCE_SECONDS)
        endpoint = "127.0.0.1:%d" % listener.getsockname()[1]
        threading.Thread(target=enrolling.relay, args=(listener, self.port, call.key),
                         daemon=True).start()
        with grpc.insecure_channel(endpoint, CHANNEL_OPTIONS) as channel:
            return send_grpc(channel, call)

    def send_pipelined(self, call: Call) -> Outcome:
        """Sends the request twice, under the same call ID if it has an odd length."""
        payload = to_protobuf(call.messages[0])
        fields = [(2, PIPELINE_METHODS[call.method]), (3, payload)] + [
            (PIPELINE_METADATA[name], text) for name, text in call.metadata
            if name in PIPELINE_METADATA]
        request = wire.message(*((1, wire.message((1, number), *fields))
                                 for number in (1, 2 - len(payload) % 2)))
        stream = self.channel.stream_stream("/kvd.private.Pipeline/Calls")(
            iter([request]), call.seconds)
        try:
            for response in map(api.message("kvd.pipeline.Response").FromString, stream):
                for reply in response.replies:
                    if reply.last:
                        return Outcome(reply.message if reply.code else "")
            return Outcome("the stream has ended")
        except grpc.RpcError as error:
            return Outcome(f"{error.code().name}: {error.details()}")
        finally:
            stream.cancel()

    def http(self, path: str, body: Optional[bytes], headers: list[tuple[str, str]],
             seconds: float = PATIENCE_SECONDS) -> Outcome:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, seconds)
        if self.tls:
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=seconds,
                                                     context=self.tls)
        deadline = time.monotonic() + seconds
        try:
            connection.request("GET" if body is None else "POST", path, body, {
                "authorization" if name == "token" else name: text for name, text in headers})
            response = connection.getresponse()
            while time.monotonic() < deadline and response.read1(1 << 20):  # a watch never ends
                pass
            return Outcome("" if response.status == 200 else f"HTTP {response.status}")
        except (OSError, http.client.HTTPException) as error:
            return Outcome(repr(error))
        finally:
            connection.close()


def send_grpc(channel: Any, call: Call) -> Outcome:
    method, outcome = api.methods[call.method], Outcome()
    payloads = [to_protobuf(message) for message in call.messages]
    try:
        if any(method.streams):
            stream = channel.stream_stream(method.path)(iter(payloads), call.seconds, call.metadata)
        else:
            stream = [channel.unary_unary(method.path)(payloads[0], call.seconds, call.metadata)]
        for count, reply in enumerate(stream, 1):
            # A transaction's reply can be nested too deeply for Python's parser.
            if len(reply) < LEARNED_REPLY_BYTES and not call.method.endswith("/Txn"):
                outcome.replies.append(method.reply.FromString(reply))
            if count == call.replies_wanted and method.streams[1]:
                stream.cancel()
                break
    except grpc.RpcError as error:
        outcome.error = f"{error.code().name}: {error.details()}"
    return outcome
