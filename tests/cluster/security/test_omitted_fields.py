#!/usr/bin/env tests/tools/python
"""Omits every combination of the fields of each Auth request, and checks the resulting access.

Before each request, the user has the password "old" and the role "held", which reads the keys a
and b. The role "spare" reads c. SEED chooses the order of the requests, their names, and whether a
nested message without fields is sent."""

import base64
import itertools
import os
import random
import unittest
from typing import Any, Iterator, NamedTuple

from tests.harness import report
from tests.harness.api import Api, methods
from tests.harness.app_cluster import UserApi, api_of
from tests.harness.client import Failed
from tests.harness.cluster import Cluster
from tests.harness.managed import SECONDS, ManagedCluster

STAGE = 2
NEEDS = ["servers"]

AUTH = "etcdserverpb.Auth/"
HASH = base64.b64encode(b"$2b$04$abcdefghijklmnopqrstuu369LYjJlegQeGD0CWsjs58fASePKjWq").decode()
PASSWORDS = ("", "old", "new", "hashed")  # HASH is that of the last one
KEYS = "0abcdez"
READWRITE = 2


class Access(NamedTuple):
    """Permissions are observed through a password login."""

    accepted: bool = True  # the request
    passwords: tuple[str, ...] = ("old",)
    reads: str = "ab"
    writes: str = ""


SAME, REFUSED, CLOSED = Access(), Access(accepted=False), Access(passwords=(), reads="")
ABSENT = CLOSED._replace(accepted=False)

# Each method has its full request, and rows of fields with their result. The first row whose fields
# were all sent applies, and otherwise REFUSED. The names in capitals are replaced.
TABLE: dict[str, tuple[dict[str, Any], dict[str, Access]]] = {
    "Authenticate": ({"name": "USER", "password": "old"}, {"name password": SAME}),
    "UserAdd": (
        {"name": "NEW", "password": "new", "hashedPassword": HASH, "options.no_password": True},
        {"name options.no_password": CLOSED,
         "name password": Access(passwords=("new",), reads=""),
         "name hashedPassword": Access(passwords=("hashed",), reads=""),
         "name": Access(passwords=("",), reads=""),
         "": ABSENT}),
    "UserChangePassword": (
        {"name": "USER", "password": "new", "hashedPassword": HASH},
        {"name password": Access(passwords=("new",)),
         "name hashedPassword": Access(passwords=("hashed",)),
         "name": CLOSED}),
    "UserGet": ({"name": "USER"}, {"name": SAME}),
    "UserDelete": ({"name": "USER"}, {"name": CLOSED}),
    "UserGrantRole": ({"user": "USER", "role": "SPARE"}, {"user role": Access(reads="abc")}),
    "UserRevokeRole": ({"name": "USER", "role": "HELD"}, {"name role": Access(reads="")}),
    "RoleAdd": ({"name": "NEW"}, {"name": SAME}),
    "RoleGet": ({"role": "HELD"}, {"role": SAME}),
    "RoleDelete": ({"role": "HELD"}, {"role": Access(reads="")}),
    "RoleGrantPermission": (
        {"name": "HELD", "perm.permType": READWRITE, "perm.key": b"d", "perm.range_end": b"f"},
        {"name perm.key perm.range_end perm.permType": Access(reads="abde", writes="de"),
         "name perm.key perm.range_end": Access(reads="abde"),
         "name perm.key perm.permType": Access(reads="abd", writes="d"),
         "name perm.key": Access(reads="abd")}),
    "RoleRevokePermission": ({"role": "HELD", "key": b"a", "range_end": b"c"},
                             {"role key range_end": Access(reads="")}),
}


def fields_of(descriptor: Any) -> Iterator[str]:
    for field in descriptor.fields:
        if field.message_type:
            yield from (field.name + "." + inner for inner in fields_of(field.message_type))
        else:
            yield field.name


def answer(call: Any) -> Any:
    """Returns None for a refusal. An outage or a rate limit proves nothing about access."""
    try:
        return call.wait(SECONDS)
    except Failed as error:
        if error.code.name in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED"):
            raise
        return None


class OmittedFields(unittest.TestCase):
    admin: Api
    client: Api
    token: Any = None

    def setUp(self) -> None:
        self.seed = int(os.environ.get("SEED", "1"))
        self.random = random.Random(self.seed)

    def administer(self, method: str, **fields: Any) -> Any:
        return self.admin.call(AUTH + method, self.token, **fields)

    def arrange(self) -> dict[str, str]:
        names = {word: "%x" % self.random.getrandbits(64)
                 for word in ("USER", "NEW", "HELD", "SPARE")}
        self.administer("UserAdd", name=names["USER"], password="old")
        for role, perm in ("HELD", {"key": b"a", "range_end": b"c"}), ("SPARE", {"key": b"c"}):
            self.administer("RoleAdd", name=names[role])
            self.administer("RoleGrantPermission", name=names[role], perm=perm)
        self.administer("UserGrantRole", user=names["USER"], role=names["HELD"])
        return names

    def send(self, method: str, sent: tuple[str, ...], names: dict[str, str]) -> bool:
        request: dict[str, Any] = {}
        for path, value in TABLE[method][0].items():
            outer, _, field = path.rpartition(".")
            if outer and (path in sent or self.random.random() < 0.3):
                request.setdefault(outer, {})
            if path in sent:
                (request[outer] if outer else request)[field] = names.get(value, value)
        return answer(self.admin.begin(AUTH + method, self.token, **request)) is not None

    def observe(self, accepted: bool, user: str) -> Access:
        logins = {password: self.client.begin(AUTH + "Authenticate", name=user, password=password)
                  for password in PASSWORDS}
        tokens = {password: reply.token for password, call in logins.items()
                  if (reply := answer(call))}

        def allowed(method: str) -> str:
            return "".join(key for token in tokens.values() for key in KEYS if answer(
                self.client.begin(method, (("token", token),), key=key.encode())))

        return Access(accepted, tuple(tokens), allowed("etcdserverpb.KV/Range"),
                      allowed("etcdserverpb.KV/Put"))

    def check_table(self, has_certificate: bool) -> None:
        cases = [(method, sent) for method, (full, _) in TABLE.items()
                 for count in range(len(full) + 1) for sent in itertools.combinations(full, count)]
        self.random.shuffle(cases)
        for method, sent in cases:
            with self.subTest(seed=self.seed, method=method, sent=sent):
                expected = next((access for fields, access in TABLE[method][1].items()
                                 if set(fields.split()) <= set(sent)), REFUSED)
                if has_certificate and expected.passwords == ("",):
                    expected = CLOSED
                names = self.arrange()
                accepted = self.send(method, sent, names)
                user = names["NEW" if method == "UserAdd" else "USER"]
                self.assertEqual(self.observe(accepted, user), expected)

    def test_the_table_has_every_field(self) -> None:
        declared = {name.removeprefix(AUTH): set(fields_of(method.request.DESCRIPTOR))
                    for name, method in methods.items() if name.startswith(AUTH)}
        self.assertEqual({method: set(full) for method, (full, _) in TABLE.items()},
                         {method: fields for method, fields in declared.items() if fields})

    def test_a_client_without_a_certificate(self) -> None:
        cluster = self.enterContext(Cluster("omitted", 1, {"--bcrypt-cost": "4"})).start_and_wait()
        self.admin = self.client = self.enterContext(api_of(cluster.members[0]))
        self.administer("UserAdd", name="root", password="root")
        self.administer("UserGrantRole", user="root", role="root")
        self.administer("AuthEnable")
        login = self.administer("Authenticate", name="root", password="root")
        self.token = (("token", login.token),)
        self.check_table(has_certificate=False)

    def test_a_client_with_another_users_certificate(self) -> None:
        cluster = self.enterContext(ManagedCluster("omitted-managed", 1, {"--bcrypt-cost": "4"}))
        member = cluster.start_and_wait().members[0]
        self.admin = self.enterContext(api_of(member))
        self.client = self.enterContext(UserApi(member.endpoint, cluster.login("guest")))
        self.check_table(has_certificate=True)


if __name__ == "__main__":
    report.main()
