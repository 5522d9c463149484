#!/usr/bin/env tests/tools/python
"""The protobuf JSON mapping: generated requests are sent to kvd and to a real etcd.

Every spelling in the tables is tried in every field of its type. etcd has had two JSON parsers:
jsonpb (3.4, upstream 3.5) and protojson (Debian's 3.5, 3.6 and later). Each spelling states
kvd's verdict and the parsers that decide otherwise; docs/json-gateway.md explains the differences.
"""

import collections
import fractions
import itertools
import json
import random

from google.protobuf.descriptor import FieldDescriptor as Field

from tests.harness import api, report
from tests.harness.rest import Rest, b64
from tests.interop.pair import PairTest

STAGE = 2
NEEDS = ["servers"]

JSONPB, PROTOJSON = "jsonpb", "protojson"
Spelling = collections.namedtuple("Spelling", "text accepted dissenters")


def accepted(*texts, unlike=()):
    return [Spelling(text, True, unlike) for text in texts]


def rejected(*texts, unlike=()):
    return [Spelling(text, False, unlike) for text in texts]


INTEGERS = (
    accepted("70", '"70"', "null") +
    accepted("70.0", "7e1", "700E-1", '"0.7e+2"', r'"\u00370"', unlike=[JSONPB]) +
    accepted("070", '"070"', unlike=[JSONPB, PROTOJSON]) +  # as released versions do
    rejected("7.5", "7e-1", "1e20", "18446744073709551616", "+7", "7.", ".7", "7e", "-", "0x7",
             '""', '"7x"', '"+7"', "true", "[]", "{}", "NaN", '"Infinity"') +
    rejected('" 7"', '"7 "', unlike=[JSONPB]))
SPELLINGS = {
    Field.TYPE_INT64: INTEGERS + accepted("-0") +
    rejected("9223372036854775808", '"-9223372036854775809"'),
    Field.TYPE_UINT64: INTEGERS + accepted("18446744073709551615") + rejected("-1", '"-1"') +
    accepted("-0", unlike=[JSONPB]),
    Field.TYPE_BOOL: accepted("true", "false", "null") + rejected("1", '"true"', "True", "[]"),
    Field.TYPE_ENUM: accepted("1", "null") + accepted("1.0", "1e0", unlike=[JSONPB]) +
    rejected("1.5", "true", "2147483648", "[]") +
    rejected('"MISSPELLED"', '"1"', '""', unlike=[PROTOJSON]),
    Field.TYPE_BYTES: accepted('""', '"YQ=="', r'"Y\/8\u003d"', r'"YW\r\nJj"', "null") +
    accepted('"YQ"', '"-_8="', unlike=[JSONPB]) +
    accepted(r'"YQ==\n"', unlike=[PROTOJSON]) +
    accepted('"-/8="', unlike=[JSONPB, PROTOJSON]) +  # as released versions do
    rejected('"Y"', '"YQ="', '"YQ==YQ=="', '"Y Q=="', '"YW\nJj"', '"!!!!"', "7", "true", "{}") +
    rejected("[97]", unlike=[JSONPB]),
    Field.TYPE_STRING: accepted('""', '"a"', '"é"', r'"\ud83d\ude00\n"', "null") +
    accepted('"a\tb"', unlike=[JSONPB, PROTOJSON]) +  # as released versions do
    rejected("7", "true", "[]", "{}", r'"\x"', r'"\u12"', "'a'") +
    rejected('"\udcff"', r'"\ud800"', unlike=[JSONPB]) +  # the first is sent as the byte 0xff
    rejected(r'"\u0000"', unlike=[JSONPB, PROTOJSON]),
    Field.TYPE_MESSAGE: accepted("{}", "null", r'{"unknown":[1e999,{"a":"\u0000","a":null}]}') +
    rejected("7", '""', "[]", '{"unknown":[1,]}', '{"unknown":nil}', '{"unknown":1,}'),
}
# The value of a list, whatever its elements.
LISTS = accepted("[]", "null") + rejected("{}", "7", "[,]")

# Methods that neither block nor disturb the server when a single field is set.
METHODS = {
    "kv/range": "etcdserverpb.KV/Range",
    "kv/put": "etcdserverpb.KV/Put",
    "kv/deleterange": "etcdserverpb.KV/DeleteRange",
    "kv/txn": "etcdserverpb.KV/Txn",
    "lease/grant": "etcdserverpb.Lease/LeaseGrant",
    "lease/timetolive": "etcdserverpb.Lease/LeaseTimeToLive",
    "cluster/member/promote": "etcdserverpb.Cluster/MemberPromote",
    "auth/user/revoke": "etcdserverpb.Auth/UserRevokeRole",
    "auth/role/grant": "etcdserverpb.Auth/RoleGrantPermission",
    "election/proclaim": "v3electionpb.Election/Proclaim",
}
OWN_FIELDS = ("fence",)


def fields_of(message, template, visited):
    """Each field of a message and of the messages within it, once, with a template that turns
    the members of the field's object into a request."""
    visited.add(message.full_name)
    for field in message.fields:
        if field.name in OWN_FIELDS:
            continue
        yield field, template
        if field.message_type and field.message_type.full_name not in visited:
            value = "[{%s}]" if field.label == Field.LABEL_REPEATED else "{%s}"
            yield from fields_of(field.message_type, template % ('"%s":%s' % (field.name, value)),
                                 visited)


def all_fields():
    visited = set()
    for path, method in METHODS.items():
        for field, template in fields_of(api.methods[method].request.DESCRIPTOR, "{%s}", visited):
            yield path, field, template


def spellings_of(field):
    if field.label == Field.LABEL_REPEATED:
        return LISTS
    names = field.enum_type.values_by_name if field.enum_type else ()
    return SPELLINGS[field.type] + accepted(*('"%s"' % name for name in names))


def member(field, name=None):
    """A valid member for an object."""
    return '"%s":%s' % (name or field.name, spellings_of(field)[0].text)


def random_number(rng):
    """A spelling of a number that is often integral and often close to a limit of int64."""
    digits = str(rng.choice((rng.getrandbits(rng.randrange(1, 66)), 2**63 + rng.randrange(-2, 2))))
    point = rng.randrange(1, len(digits) + 1)
    fraction = digits[point:] + "0" * rng.randrange(3)
    exponent = len(digits) - point + rng.choice((0, 0, 0, -1, 1))
    text = digits[:point] + ("." + fraction if fraction else "") + rng.choice("eE") + str(exponent)
    return rng.choice(("", "-")) + rng.choice((digits, text, text))


def parses(rest, path, body):
    """False if the request was rejected before it reached the service."""
    status, reply = rest.call(path, body.encode(errors="surrogateescape"))
    return not (status == 400 and reply["code"] == 3 and
                not reply["message"].startswith("etcdserver: "))


class JsonMapping(PairTest):
    def setUp(self):
        super().setUp()
        self.kvd, self.etcd = (self.enterContext(Rest(side.member, 60)) for side in self.sides)
        self.parser = JSONPB if parses(self.etcd, "kv/range", '{"limit":1,"limit":1}') else \
            PROTOJSON

    def compare(self, cases):
        wrong = []
        for path, body, verdict, dissenters in cases:
            expected = verdict, verdict != (self.parser in dissenters)
            found = parses(self.kvd, path, body), parses(self.etcd, path, body)
            if found != expected:
                wrong.append("%s %a: kvd and etcd accept %s, not %s" % (
                    path, body, found, expected))
        self.assertEqual(wrong, [])

    def test_each_spelling_in_each_field(self):
        cases = [(path, template % ('"%s":%s' % (name, text)), verdict, dissenters)
                 for path, field, template in all_fields()
                 for name, (text, verdict, dissenters)
                 in zip(itertools.cycle((field.name, field.json_name)), spellings_of(field))]
        self.assertGreater(len(cases), 1000)
        self.compare(cases)

    def test_duplicate_fields(self):
        self.compare((path, template % (first + "," + member(field)), False, [JSONPB])
                     for path, field, template in all_fields()
                     for first in (member(field, field.json_name), '"%s":null' % field.name))

    def test_two_members_of_a_oneof(self):
        cases = [(path, template % (member(field) + "," + member(other)), False, [JSONPB])
                 for path, field, template in all_fields() if field.containing_oneof
                 for other in field.containing_oneof.fields if other is not field]
        self.assertGreater(len(cases), 30)
        self.compare(cases)

    def test_whole_bodies(self):
        self.compare(("kv/txn", *spelling) for spelling in
                     accepted("", " \r\n\t", "{} trailing text", '{"Success":7}') +
                     rejected("[]", "7", "{", '{"success"}', "\ufeff{}", "/**/{}") +
                     rejected("null", unlike=[JSONPB]))

    def test_random_numbers_have_their_exact_value(self):
        rng = random.Random(1)
        for _ in range(300):
            text = random_number(rng)
            value = fractions.Fraction(text)
            valid = value.denominator == 1 and -2**63 <= value < 2**63
            body = '{"ID":%s}' % rng.choice((text, '"%s"' % text))
            plain = text.lstrip("-").isdigit()
            for rest in [self.kvd] + [self.etcd] * (plain or self.parser == PROTOJSON):
                status, reply = rest.call("lease/timetolive", body)
                self.assertEqual((status, int(reply.get("ID", 0))),
                                 (200, value) if valid else (400, 0), body)

    def test_wrapped_base64_stores_the_same_bytes(self):
        value = b64(bytes(range(228)))
        wrapped = "".join(value[at:at + 76] + "\n" for at in range(0, len(value), 76))
        for rest in (self.kvd, self.etcd):
            self.assertEqual(rest.call("kv/put", {"key": "YQ==", "value": wrapped})[0], 200)
            self.assertEqual(rest.call("kv/range", {"key": "YQ=="})[1]["kvs"][0]["value"], value)

    def test_an_ambiguous_transaction_changes_nothing(self):
        before = self.sides[0].revision()
        operation = {"request_delete_range": {"key": "Yg=="}, "request_put": {"key": "YQ=="}}
        status, reply = self.kvd.call("kv/txn", json.dumps({"success": [operation]}))
        self.assertEqual((status, self.sides[0].revision()), (400, before))
        self.assertIn("request_put: cannot be combined with request_delete_range", reply["message"])


if __name__ == "__main__":
    report.main()
