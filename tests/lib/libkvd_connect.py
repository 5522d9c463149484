"""kvd_connect: which context it selects, and how it follows changes.

A test class inherits from Contexts, and sets `command` to the driver (drivers.py).
"""

import json
import os
import pathlib
import shutil

from tests.harness.app_cluster import AppCluster, api_of
from tests.harness.cluster import eventually
from tests.harness.logins import WAIT
from tests.harness.secure import read
from tests.lib.drivers import Driver, Failed

DEAD = "https://127.0.0.1:1"


class Contexts:
    @classmethod
    def setUpClass(cls):
        cls.cluster = AppCluster("libkvd-connect", 1)
        cls.addClassCleanup(cls.cluster.close)
        cls.app = cls.cluster.start_and_wait().app
        cls.path = os.path.join(cls.app.dir, "copy.json")

    def setUp(self):
        stored = json.loads(read(self.app.contexts_file))
        self.good = stored["contexts"][stored["current"]]

    def store(self, current="good", **contexts):
        with open(self.path + ".new", "w", encoding="utf-8") as file:
            json.dump({"current": current, "contexts": contexts}, file)
        os.replace(self.path + ".new", self.path)

    def connect(self, name="", **variables):
        variables = {"KVCTL_CONTEXTS_FILE": self.path, **variables}
        driver = Driver(["env", "-i", *("%s=%s" % pair for pair in variables.items()),
                         *self.command], [], name)
        self.addCleanup(driver.close)
        return driver

    def test_it_selects_the_context_that_kvctl_would_use(self):
        self.store("dead", good=self.good, dead=dict(self.good, endpoints=DEAD))
        before = read(self.path)
        nested = {"KVCTL_INHERITED_ENDPOINTS": DEAD}
        for name, variables in (("good", {"KVCTL_CONTEXT": "dead", "KVCTL_ENDPOINTS": DEAD}),
                                ("", {"KVCTL_CONTEXT": "good"}),
                                ("", dict(nested, KVCTL_INHERITED_CONTEXT="good"))):
            self.connect(name, **variables)("put", "/app/key")
        for name, variables, pattern in (
                ("", {}, "127.0.0.1:1: connect"),
                ("god", {}, 'did you mean "good".*kvctl login'),
                ("", {"KVCTL_CONTEXTS_FILE": self.path + ".none"}, "no current.*kvctl login"),
                ("", {"KVCTL_ENDPOINTS": DEAD}, "set KVCTL_CONTEXT"),
                ("", {"KVCTL_CONTEXTS_FILE": ""}, "without HOME"),
                ("", nested, "enclosing kvctl uses no context"),
                ("", dict(nested, KVCTL_CONTEXT="good",
                          KVCTL_INHERITED_OVERRIDDEN_KVCTL_CONTEXT="good"), "ambiguous")):
            with self.assertRaisesRegex(Failed, pattern):
                self.connect(name, **variables)("put", "/app/key")
        self.assertEqual(read(self.path), before)

    def test_inside_kvctl_it_never_guesses_the_cluster(self):
        self.store("dead", good=self.good, dead=dict(self.good, endpoints=DEAD))
        job = {"KVCTL_INHERITED_ENDPOINTS": "a:1", "KVCTL_INHERITED_CONTEXT": "good"}
        self.connect(**job, KVCTL_ENDPOINTS="a:1")("put", "/app/key")
        for variable, value, exported in (("KVCTL_ENDPOINTS", DEAD, "does not apply"),
                                          ("ETCDCTL_DISCOVERY_SRV", "a.invalid", "does not apply"),
                                          ("ETCDCTL_CONTEXT", "missing", '"missing"')):
            changed = {**job, variable: value}
            overridden = {**changed, "KVCTL_INHERITED_OVERRIDDEN_" + variable: value}
            self.connect(**overridden, KVCTL_NESTED_CLUSTER="enclosing")("put", "/app/key")
            for variables, pattern in (
                    (changed, exported), (overridden, variable + ".*ambiguous"),
                    (dict(overridden, KVCTL_NESTED_CLUSTER="exported"), exported)):
                with self.assertRaisesRegex(Failed, pattern):
                    self.connect(**variables)("put", "/app/key")

    def test_it_follows_a_login_directory_without_the_contexts_file(self):
        login = os.path.join(self.app.dir, "mounted")
        pathlib.Path(self.path).write_bytes(b"{")
        with self.assertRaisesRegex(Failed, "mounted is not a login directory"):
            self.connect(login)("put", "/app/key")
        shutil.copytree(os.path.dirname(self.good["cert"]), login)
        self.connect(KVCTL_CONTEXT=os.path.relpath(login), KVCTL_CONTEXTS_FILE="")("put", "/app/a")
        state = pathlib.Path(login, "renewal.json")
        original = state.read_bytes()
        state.write_text(json.dumps({"endpoints": DEAD}), encoding="utf-8-sig")
        driver = self.connect(login + "/")
        with self.assertRaisesRegex(Failed, "127.0.0.1:1: connect"):
            driver("put", "/app/key")
        state.write_bytes(original)
        driver("put", "/app/key")

    def test_an_unusable_context_names_the_remedy(self):
        for fields, pattern in (({"cert": "/no/such/file"}, "/no/such/file.*kvctl login"),
                                ({"user": "app"}, "KVCTL_PASSWORD"),
                                ({"cacrt": "a"}, "cacrt.*kvctl login")):
            self.store(good=dict(self.good, **fields))
            with self.assertRaisesRegex(Failed, pattern):
                self.connect()("put", "/app/key")

    def test_it_stays_away_from_a_cluster_that_a_recovery_has_replaced(self):
        self.store(good=self.good)
        os.makedirs(self.path + "-recoveries")
        self.addCleanup(shutil.rmtree, self.path + "-recoveries")
        with api_of(self.cluster.members[0]) as api:
            origin = api.call("kvd.v1.History/ListTimelines").timelines.origin
        with open(self.path + "-recoveries/good", "w", encoding="utf-8") as file:
            json.dump({"origin": origin - (origin >> 63 << 64), "cluster": 1, "rank": 1 << 60,
                       "revision": 1 << 60, "endpoints": self.good["endpoints"],
                       "discovery-srv": ""}, file)
        with self.assertRaisesRegex(Failed, "a recovery has replaced.*recoveries/good"):
            self.connect()("put", "/app/key")

    def test_it_follows_new_endpoints_and_files_and_a_rotation(self):
        other = self.cluster.login("stranger").tls_files()
        self.store(good=dict(self.good, endpoints=DEAD, cert=other["cert_file"],
                             key=other["key_file"]))
        driver = self.connect()
        with self.assertRaisesRegex(Failed, "127.0.0.1:1: connect"):
            driver("put", "/app/key")
        self.store(good=self.good)
        driver("put", "/app/key")

        self.cluster.kvctl("cert", "rotate-ca", *WAIT)
        self.app.kvctl("cert", "renew")
        self.cluster.kvctl("cert", "rotate-ca", "--finish", "--force", *WAIT)
        with open(self.path, "w", encoding="utf-8") as file:
            file.write("{")  # the previous settings stay
        member, = self.cluster.members
        member.kill()
        self.cluster.start(member)
        self.cluster.wait_ready()
        eventually("it writes again", lambda: driver("put", "/app/key"))
