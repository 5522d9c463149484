#!/usr/bin/env tests/tools/python
"""kvd's own services without its client libraries: reflection, JSON and the installed .proto
files."""

import glob
import os
import subprocess
import tempfile
import unittest

import grpc
from etcd3 import etcdrpc
from google.protobuf import descriptor_pb2, descriptor_pool

from tests.harness import api, report
from tests.harness.cluster import ROOT, Cluster, eventually
from tests.harness.rest import Rest, b64

STAGE = 1
NEEDS = ["servers"]

REFLECTION = ["grpc.reflection.%s.ServerReflection/ServerReflectionInfo" % version
              for version in ("v1", "v1alpha")]


def files_of(response):
    return [descriptor_pb2.FileDescriptorProto.FromString(file)
            for file in response.file_descriptor_response.file_descriptor_proto]


def pool_of(files):
    """Fails unless the files include all their imports, once each."""
    pool, waiting, added = descriptor_pool.DescriptorPool(), list(files), set()
    while waiting:
        file = next(file for file in waiting if added.issuperset(file.dependency))
        assert file.name not in added
        pool.Add(file)
        added.add(file.name)
        waiting.remove(file)
    return pool


def wire_format(message):
    """What decides the encoding of a message, without the names of its types."""
    return [(field.name, field.number, field.type, field.label,
             field.message_type and wire_format(field.message_type)) for field in message.fields]


class Served(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("own-api", size=1)
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.start_and_wait().members[0]

    def reflection(self, method=REFLECTION[0]):
        caller = api.Api(self.member.endpoint)
        self.addCleanup(caller.close)
        stream = caller.stream(method)
        self.addCleanup(stream.cancel)

        def ask(**fields):
            stream.send(**fields)
            return stream.read(60)
        return ask

    def test_reflection_lists_and_describes_every_method(self):
        for version in REFLECTION:
            ask = self.reflection(version)
            listed = ask(list_services="").list_services_response.service
            self.assertEqual(sorted(service.name for service in listed),
                             sorted({name.split("/")[0] for name in api.methods}))
        for name, method in api.methods.items():
            service, short = name.split("/")
            files = files_of(ask(file_containing_symbol=service + "." + short))
            found = pool_of(files).FindServiceByName(service)
            self.assertEqual(found.file.name, files[0].name)
            self.assertEqual(found.methods_by_name[short].input_type.full_name,
                             method.request.DESCRIPTOR.full_name)

    def test_reflection_finds_files_and_nested_names(self):
        ask = self.reflection()
        for symbol, file in (("mvccpb.Event.EventType", "kv.proto"),
                             ("kvd.v1.Fence.token", "fence.proto"),
                             ("kvd.v1.LockMode", "lock.proto"), ("v3lockpb.Lock", "v3lock.proto")):
            files = files_of(ask(file_containing_symbol=symbol))
            self.assertEqual(files[0].name, file)
            self.assertEqual(files_of(ask(file_by_filename=file)), files)
        extensions = ask(all_extension_numbers_of_type="kvd.v1.Fence")
        self.assertEqual(extensions.all_extension_numbers_response.base_type_name, "kvd.v1.Fence")

    def test_reflection_reports_unknown_names_and_continues(self):
        ask = self.reflection()
        requests = [{"file_containing_symbol": symbol} for symbol in (
            "", "kvd.v1", "kvd.v1.", "kvd.v1.Loc", "kvd.v1.Lock.", "kvd.v1.Lock.Acquire.x",
            "kvd.v1xLock", "kvd.command.Command", "x" * 100000)]
        requests += [{"file_by_filename": "peer.proto"}, {"all_extension_numbers_of_type": "x"},
                     {"file_containing_extension": {"containing_type": "kvd.v1.Fence"}}]
        for request in requests:
            self.assertEqual(ask(**request).error_response.error_code,
                             grpc.StatusCode.NOT_FOUND.value[0], request)
        self.assertEqual(ask().error_response.error_code, grpc.StatusCode.INVALID_ARGUMENT.value[0])

    def test_a_lock_is_acquired_and_released_in_json(self):
        with Rest(self.member, 60) as rest, Rest(self.member) as gone:
            first, second = ({"name": b64("json"), "hold": "h",
                              "lease": rest.call("lease/grant", {"TTL": 600})[1]["ID"]}
                             for _ in range(2))
            token = rest.call("kvd/lock/acquire", first)[1]["token"]
            busy = rest.call("kvd/lock/acquire", dict(second, mode="SHARED"))[1]
            self.assertEqual((busy.get("acquired"), busy["holder"]["token"]), (None, token))

            gone.connection.request("POST", "/v3/kvd/lock/acquire",
                                    '{"name": "%(name)s", "hold": "h", "lease": "%(lease)s", '
                                    '"wait_ms": -1}' % second)
            eventually("the second client waits",
                       lambda: rest.call("kvd/lock/inspect", first)[1]["waiting"] == 1)
            gone.connection.close()
            eventually("the second client has left the queue",
                       lambda: len(rest.call("kvd/lock/inspect", first)[1]["line"]) == 1)
            self.assertTrue(rest.call("kvd/lock/release", first)[1]["released"])
            self.assertTrue(rest.call("kvd/lock/acquire", dict(second, hold="i"))[1]["acquired"])

    def test_keys_of_etcds_rwmutex_recipe_do_not_hold_a_lock(self):
        """A documented difference: docs/etcd-compatibility.md."""
        with Rest(self.member, 60) as rest:
            theirs, ours = (rest.call("lease/grant", {"TTL": 600})[1]["ID"] for _ in range(2))
            rest.call("kv/put", {"key": b64("rw/write/1700000000000000000"), "lease": theirs})
            reply = rest.call("kvd/lock/acquire", {"name": b64("rw"), "hold": "h", "lease": ours})
            self.assertTrue(reply[1]["acquired"])


class Installed(unittest.TestCase):
    def test_the_proto_files_match_the_server_and_load_beside_etcds(self):
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run([os.path.join(ROOT, "deploy", "protos"), folder], check=True)
            compiled = subprocess.run(
                ["protoc-c", "--include_imports", "--descriptor_set_out=/dev/stdout",
                 *glob.glob("kvd/v1/*.proto", root_dir=folder)],
                cwd=folder, stdout=subprocess.PIPE, check=True)
        pool = descriptor_pool.Default()
        self.assertIs(etcdrpc.PutRequest.DESCRIPTOR.file.pool, pool)
        for file in descriptor_pb2.FileDescriptorSet.FromString(compiled.stdout).file:
            self.assertEqual((file.package, file.options.go_package), ("kvd.v1", "kvd/v1;kvdv1"),
                             file.name)
            pool.AddSerializedFile(file.SerializeToString())

        own = [name for name in api.methods if name.startswith("kvd.v1.")]
        self.assertIn("kvd.v1.Lock/Acquire", own)
        for name in own:
            service, short = name.split("/")
            installed = pool.FindServiceByName(service).methods_by_name[short]
            self.assertEqual(wire_format(installed.input_type),
                             wire_format(api.methods[name].request.DESCRIPTOR))
            self.assertEqual(wire_format(installed.output_type),
                             wire_format(api.methods[name].reply.DESCRIPTOR))


if __name__ == "__main__":
    report.main()
