"""Which context the Python package uses, and what it takes from it. No member is needed."""

import contextlib
import json
import os
import pathlib
import tempfile
import unittest
import unittest.mock

from tests.lib import drivers  # noqa: F401
import kvd
from kvd._wire import Message, encode


def write_contexts(path, current=None, **contexts):
    pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
    pathlib.Path(path).write_text(json.dumps({"current": current, "contexts": contexts, "new": 1}))


class ContextFiles(unittest.TestCase):
    def setUp(self):
        self.home = self.enterContext(tempfile.TemporaryDirectory())
        self.path = self.home + "/.config/kvctl/contexts.json"
        self.enterContext(unittest.mock.patch("kvd._context._CHECK_SECONDS", 0))

    def cluster(self, name=None, **variables):
        with unittest.mock.patch.dict(os.environ, {"HOME": self.home, **variables}, clear=True):
            return kvd.aio.Client.from_context(name)._cluster

    def test_the_context_is_the_one_that_kvctl_would_use(self):
        write_contexts(self.path, "a", **{name: {"endpoints": name, "new": 1} for name in "abc"})
        write_contexts(self.home + "/kvctl/contexts.json", "x", x={"endpoints": "x"})
        nested = {"KVCTL_INHERITED_CONTEXT": "c", "KVCTL_INHERITED_ENDPOINTS": "c"}
        overridden = dict(nested, KVCTL_CONTEXT="b", KVCTL_INHERITED_OVERRIDDEN_KVCTL_CONTEXT="b")
        for host, name, variables in (
                ("a", None, {"KVCTL_CONTEXT": "", "XDG_CONFIG_HOME": "relative"}),
                ("b", None, {"KVCTL_CONTEXT": "b"}),
                ("c", "c", {"KVCTL_CONTEXT": "b", "KVCTL_ENDPOINTS": "other"}),
                ("x", None, {"XDG_CONFIG_HOME": self.home}),
                ("a", None, {"XDG_CONFIG_HOME": self.home, "KVCTL_CONTEXTS_FILE": self.path}),
                ("c", None, nested),
                ("b", None, dict(nested, KVCTL_CONTEXT="b")),
                ("c", None, dict(nested, KVCTL_ENDPOINTS="c")),
                ("a", "a", overridden),
                ("a", None, dict(overridden, KVCTL_CONTEXT="a")),
                ("c", None, dict(overridden, KVCTL_NESTED_CLUSTER="enclosing")),
                ("b", None, dict(overridden, KVCTL_NESTED_CLUSTER="exported"))):
            self.assertEqual(self.cluster(name, **variables).members.current.address,
                             host + ":2379", variables)
        for variables in ({"KVCTL_ENDPOINTS": "other"}, {"ETCDCTL_DISCOVERY_SRV": "other"},
                          {"KVCTL_INHERITED_ENDPOINTS": "other"}, {"HOME": ""}, overridden,
                          dict(nested, KVCTL_ENDPOINTS="other"),
                          dict(nested, ETCDCTL_CONTEXT="b",
                               KVCTL_INHERITED_OVERRIDDEN_ETCDCTL_CONTEXT="b")):
            self.assertRaisesRegex(kvd.Error, "name (one|a context)", self.cluster, **variables)

    def test_an_unusable_context_names_the_cause_and_kvctl_login(self):
        def fails(cause, name=None):
            self.assertRaisesRegex(kvd.Error, cause + ".*kvctl login", self.cluster, name)

        fails("No such file")
        for cause, fields in (("support discovery-srv", {"discovery-srv": "d"}),
                              ("support token-file", {"token-file": "t"}),
                              ("support insecure-skip", {"insecure-skip-tls-verify": True}),
                              ("KVCTL_PASSWORD", {"user": "u"}), ("nonempty", {"cacert": ""}),
                              ("true or false", {"fixed-endpoints": "no"}),
                              ("cannot read", {"cert": self.home + "/missing"}),
                              ("invalid endpoint", {"endpoints": "a:0"})):
            write_contexts(self.path, "a", a={"endpoints": "a", **fields})
            fails(cause)
        fails("'b': it is not in", "b")
        for text in ("{", "[]", "{}", '{"contexts": 1}'):
            pathlib.Path(self.path).write_text(text)
            fails("not a valid")
        pathlib.Path(self.path).write_text("")
        fails("no current context")

    def test_a_client_follows_its_own_context_and_outlasts_a_damaged_file(self):
        write_contexts(self.path, "a", a={"endpoints": "HTTPS://one [::1] (old), two:1 # x"})
        cluster, password = self.cluster(), pathlib.Path(self.home, "password")
        self.assertEqual([(one.address, one.secure) for one in cluster.members.ranked()],
                         [("one:2379", True), ("[::1]:2379", False), ("two:1", False)])
        pathlib.Path(self.path).write_text("{")
        with unittest.mock.patch("kvd._log.warning") as warning:
            cluster.members.refresh()
            cluster.members.refresh()
        self.assertEqual((warning.call_count, len(cluster.members.ranked())), (1, 3))
        password.write_bytes(b"\xef\xbb\xbf secret\r\n\n")
        write_contexts(self.path, "b", b={"endpoints": "other"},
                       a={"endpoints": "three", "user": "u", "password-file": str(password)})
        cluster.members.refresh()
        self.assertEqual([one.host for one in cluster.members.ranked()], ["one", "three"])
        self.assertEqual((cluster.login.user, cluster.login.token, cluster.login._password()),
                         ("u", None, " secret"))

    def test_a_new_client_avoids_the_cluster_that_its_context_has_left(self):
        def is_replaced(origin, rank):
            fixed64 = b"\x09" + origin.to_bytes(8, "little", signed=True)  # as a member sends it
            return self.cluster().members.is_replaced(
                Message(encode((2, fixed64), (3, encode((1, rank))))))

        write_contexts(self.path, "a", a={"endpoints": "old,new"})
        os.mkdir(self.path + "-recoveries")
        pathlib.Path(self.path + "-recoveries/a").write_text(json.dumps(
            {"origin": -7, "cluster": 1, "rank": 2, "revision": 9, "endpoints": "new:2379"}))
        self.assertEqual([is_replaced(-7, 1), is_replaced(-7, 2), is_replaced(8, 1)],
                         [True, False, False])
        write_contexts(self.path, "a", a={"endpoints": "old"})
        self.assertFalse(is_replaced(-7, 1))

    def write_login(self, name, endpoints):
        login = pathlib.Path(self.home, name)
        login.mkdir()
        for file in ("ca.crt", "client.crt", "client.key"):
            (login / file).touch()
        (login / "renewal.json").write_text(json.dumps({"endpoints": endpoints}), "utf-8-sig")
        return login

    def test_a_name_with_a_slash_is_a_login_directory(self):
        login = str(self.write_login("a", "https://directory:1"))
        write_contexts(self.path, login, a={"endpoints": "stored"})
        self.enterContext(contextlib.chdir(self.home))
        for name, variables in ((login, {"HOME": ""}), ("./a", {}), (pathlib.Path("a"), {}),
                                (None, {"KVCTL_CONTEXT": "a/", "HOME": ""}),
                                (None, {"KVCTL_INHERITED_CONTEXT": login})):
            self.assertEqual(self.cluster(name, **variables).members.current.host, "directory")
        self.assertEqual(self.cluster("a").members.current.host, "stored")
        self.assertRaisesRegex(kvd.Error, "is not in", self.cluster)
        self.assertRaisesRegex(kvd.Error, "not a login directory.*--dir", self.cluster, "./b")
        os.remove("a/client.key")
        self.assertRaisesRegex(kvd.Error, "cannot read.*client.key", self.cluster, login)
        for text in ("", "[]", "{}", '{"endpoints": ["a"]}'):
            pathlib.Path("a/renewal.json").write_text(text)
            self.assertRaisesRegex(kvd.Error, "renewal.json is damaged", self.cluster, login)

    def test_a_client_follows_a_replaced_login_directory_and_reads_its_recovery_mark(self):
        def hosts():
            members.refresh()
            return [one.host for one in members.ranked()]

        link = pathlib.Path(self.home, "link")
        link.symlink_to(self.write_login("first", "one:1"))
        (link / "recovery.json").write_text(json.dumps(
            {"origin": 7, "cluster": 1, "rank": 2, "revision": 9, "endpoints": "one:1"}))
        with contextlib.chdir(self.home):
            members = self.cluster("./link").members
        self.assertTrue(members.is_replaced(
            Message(encode((2, encode((1, 7))), (3, encode((1, 1)))))))
        link.unlink()
        with unittest.mock.patch("kvd._log.warning"):
            self.assertEqual(hosts(), ["one"])
        link.symlink_to(self.write_login("second", "two:1"))
        self.assertEqual(hosts(), ["one", "two"])  # the current member stays until it fails
