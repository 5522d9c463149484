#!/usr/bin/env tests/tools/python
"""The Python package. With LONG it is also installed, which needs pip."""

import concurrent.futures
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import unittest.mock

from tests.harness import report, secure
from tests.harness.app_cluster import login_files
from tests.harness.cluster import SERVER, environment, eventually
from tests.lib import drivers, package_errors, package_faults, packages
from tests.lib.python_api import Asyncio, Blocking, Disruptions
from tests.lib.python_context import ContextFiles, write_contexts
from tests.lib.python_recipes import Recipes
from tests.lib.python_search import Dials
from tests.lib.python_upkeep import Application, Network
import kvd
from kvd._members import Members, parse
from kvd._tasks import now
from kvd._wire import Message, encode

STAGE = 2
NEEDS = ["servers"]


def run_pytest(case, *command, **variables):
    """Runs a copy of the tests of the package and its examples, outside the checkout."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(drivers.PYTHON_PATH + "/tests", folder + "/tests")
        shutil.copytree(drivers.ROOT + "/examples/python", folder + "/examples")
        os.mkdir(folder + "/bin")
        os.symlink(os.path.abspath(SERVER), folder + "/bin/kvd")
        ended = subprocess.run(
            command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env=dict(environment(), PATH=folder + "/bin:" + os.environ["PATH"], **variables))
    case.assertEqual(ended.returncode, 0, ended.stdout)


class PythonDistribution(unittest.TestCase):
    def test_the_tests_of_the_package_and_the_examples(self):
        run_pytest(self, sys.executable, "-m", "pytest", "-p", "pytest_kvd",
                   PYTHONPATH=drivers.PYTHON_PATH)

    def test_the_version_is_that_of_the_server(self):
        with open(drivers.ROOT + "/Makefile", encoding="utf-8") as file:
            self.assertEqual(re.search(r"^VERSION := ([\d.]+)", file.read(), re.M)[1],
                             kvd.__version__)


class Python(packages.Behavior, unittest.TestCase):
    command = drivers.PYTHON

    def client(self):
        client = kvd.Client([member.endpoint for member in self.members], timeout=60,
                            **login_files(self.cluster))
        self.addCleanup(client.close)
        return client

    def run_example(self, python, **variables):
        program, client = packages.manual_example("python"), self.client()
        self.assertLess(len(program.splitlines()), 10)
        client.delete("/app/counter")
        subprocess.run([python, "-c", program], check=True,
                       env=dict(self.cluster.app.environment, **variables))
        self.assertEqual(client.get("/app/counter").value, b"1")

    def test_the_example_of_the_manual(self):
        self.run_example(sys.executable, PYTHONPATH=drivers.PYTHON_PATH)

    def test_the_example_with_a_login_directory(self):
        self.run_example(sys.executable, PYTHONPATH=drivers.PYTHON_PATH, HOME="",
                         KVCTL_CONTEXTS_FILE=os.devnull,
                         KVCTL_CONTEXT=os.path.dirname(login_files(self.cluster)["cert_file"]))

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_installation_from_a_git_url_and_from_a_wheel(self):
        self.enterContext(unittest.mock.patch.dict(os.environ, PYTHONPATH=""))  # not the checkout
        with tempfile.TemporaryDirectory() as folder:
            url = "git+%s#subdirectory=cli/python" % packages.git_repository(folder + "/kvd",
                                                                             "cli/python")
            pip = [folder + "/env/bin/pip", "-q"]
            subprocess.run([sys.executable, "-m", "venv", folder + "/env"], check=True)
            subprocess.run([*pip, "install", url, "pytest"], check=True)
            self.run_example(folder + "/env/bin/python", PYTHONPATH="")

            subprocess.run([*pip, "wheel", "--no-deps", "-w", folder, url], check=True)
            wheel, = glob.glob(folder + "/kvd-%s-py3-none-any.whl" % kvd.__version__)
            subprocess.run([*pip, "install", "--force-reinstall", "--no-deps", wheel], check=True)
            self.run_example(folder + "/env/bin/python", PYTHONPATH="")
            self.assertTrue(glob.glob(folder + "/env/lib/*/site-packages/kvd/py.typed"))
            run_pytest(self, folder + "/env/bin/pytest")

    def test_a_client_follows_its_context_to_another_member_and_other_files(self):
        stored, folder = self.cluster.app.credentials(), self.cluster.folder
        path, wrong_ca = folder + "/followed.json", folder + "/wrong/ca.crt"
        secure.cert("init", folder + "/wrong", "--members", "m")
        write_contexts(path, app=dict(stored, endpoints=packages.DEAD, cacert=wrong_ca))
        with unittest.mock.patch.dict(os.environ, KVCTL_CONTEXTS_FILE=path):
            client = kvd.Client.from_context("app", timeout=60)
        self.addCleanup(client.close)
        self.assertRaises(kvd.Unavailable, client.get, "key", timeout=0.1)
        write_contexts(path, app={**stored, "endpoints": self.members[1].endpoint,
                                  "fixed-endpoints": True})
        client.lock("followed").release()
        self.assertEqual([member.address for member in client._core._cluster.members.ranked()],
                         [self.members[1].endpoint])

    def test_keys_and_transactions_agree_with_an_etcd_client_in_the_same_process(self):
        client, other = self.client(), self.members[0].client
        keys = [b"\xfe", b"\xfe\xff", b"\xfe\xff\xff", b"\xff", b"\xff\xff\0"]
        for size, key in enumerate(keys):
            client.put(key, b"\0\xff" * 20**size)
        for prefix in keys:
            self.assertEqual([kv.key for kv in client.get_prefix(prefix)],
                             [key for key in keys if key.startswith(prefix)])
        for key in keys:
            stored = other.get(key)
            self.assertEqual(client.get(key), kvd.KeyValue(
                key, stored.value, stored.create_revision, stored.mod_revision, 1, 0))

        found = client.get(b"\xfe")
        true = [kvd.Compare(found.key, "value", "==", found.value),
                kvd.Compare(found.key, "mod_revision", "<", found.mod_revision + 1),
                kvd.Compare(found.key, "create_revision", ">", -1),
                kvd.Compare(found.key, "lease", "!=", 1)]
        branches = ([kvd.Get(found.key), kvd.Delete(b"\xfe", prefix=True)], [kvd.Put("else", "é")])
        self.assertEqual(client.txn(true, *branches).results,
                         [kvd.Result([found]), kvd.Result([], 3)])
        self.assertFalse(client.txn(true, *branches).succeeded)
        self.assertEqual(other.get(b"else").value.decode(), "é")

    def test_a_with_statement_releases_and_reports_a_loss(self):
        client = self.client()
        with self.assertRaises(KeyError), client.lock("with"):
            raise KeyError()
        with self.assertRaises(kvd.LockLost), client.lock("with", wait=0) as lock:
            self.force_release("with", lock.token)
        eventually("the threads of the locks have exited", lambda: not any(
            thread.name.startswith("kvd-") for thread in threading.enumerate()))

    def test_closing_the_client_ends_its_waits_and_locks(self):
        client = self.client()
        lock = client.lock("closed")
        closer = threading.Thread(target=lambda: (self.await_queue("closed", 2), client.close()))
        closer.start()
        with self.assertRaisesRegex(kvd.LockLost, "closed"):
            client.lock("closed")
        closer.join()
        self.assertTrue(lock.lost.is_set())
        with self.assertRaisesRegex(kvd.Unavailable, "closed"):
            client.get("key")

    def test_invalid_arguments_are_reported(self):
        for endpoints in ("", [], "host", "host:0", "a:1,,b:1", "unix://", "a:1/path"):
            self.assertRaises(ValueError, kvd.Client, endpoints)
        for options in ({"user": "a"}, {"key_file": "a"}, {"timeout": 0}, {"ca_file": "a"}):
            self.assertRaises(ValueError, kvd.Client, "http://" + packages.DEAD, **options)
        client = self.client()
        self.assertRaises(TypeError, client.put, "key", 1)
        self.assertRaises(TypeError, client.txn, [kvd.Compare("key", "value", "==", 1)])
        self.assertRaises(ValueError, client.txn, [kvd.Compare("key", "version", "=", 1)])


class PythonCertificates(unittest.TestCase):
    def test_a_channel_with_an_expired_certificate_causes_no_failover(self):
        """Manual setup: an external CA is the subject."""
        with secure.SecureCluster("python-expired-channel", size=1) as cluster:
            cluster.start_and_wait()
            member, pki = cluster.members[0], cluster.pki
            lifetime = 8
            subprocess.run([secure.KVCTL, "cert", "client", pki, "short", "--days", "1"],
                           env=dict(secure.shifted(-1), FAKETIME=str(lifetime - 86400)),
                           check=True, capture_output=True)
            expired = time.time() + lifetime + 1
            client = kvd.Client(member.client_url, ca_file=pki + "/ca.crt", timeout=60,
                                cert_file=pki + "/short.crt", key_file=pki + "/short.key")
            self.addCleanup(client.close)
            client.put("key", "before")
            for suffix in (".crt", ".key"):
                shutil.copy(pki + "/root" + suffix, pki + "/short" + suffix)
            time.sleep(max(0, expired - time.time()))
            member.kill()
            cluster.start_and_wait()
            failovers = client._core._cluster.turn

            client.put("key", "after")

            self.assertEqual(client._core._cluster.turn, failovers)


class PythonEndpoints(unittest.TestCase):
    def test_current_members_precede_failed_and_removed_ones(self):
        def listed(answering, *ids):
            return Message(encode((1, encode((2, answering))), *(
                (2, encode((1, id), (4, "http://m%d:2379" % id))) for id in ids)))

        def ranked():
            return " ".join(member.host for member in members.ranked())

        one, two = parse("m1:2379", False), parse("m2:2379", False)
        members = Members([one, two])
        members.learn(one, listed(1, 1, 2, 3))
        self.assertEqual(ranked(), "m1 m2 m3")
        two.failed = now()
        self.assertEqual(ranked(), "m1 m3 m2")
        members.learn(members.ranked()[1], listed(3, 2, 3, 4))
        self.assertEqual(ranked(), "m3 m4 m2 m1")


class PythonLostReplies(packages.LostReplies, unittest.TestCase):
    command = drivers.PYTHON


class PythonFaults(package_faults.Faults, unittest.TestCase):
    command = drivers.PYTHON


class PythonErrors(package_errors.Errors, unittest.TestCase):
    command = drivers.PYTHON
    table = "cli/python/kvd/_failure.py"


# The tests mostly wait for timeouts, so each of these groups runs in a process of its own.
GROUPS = ([Python, PythonCertificates, Recipes, ContextFiles, Dials], [PythonFaults, Application],
          [Disruptions, Network], [PythonDistribution],
          [Blocking, Asyncio, PythonLostReplies, PythonErrors, PythonEndpoints])


def run_groups():
    def run(group):
        return subprocess.run(
            ["setpriv", "--pdeathsig", "KILL", sys.executable, __file__,
             *(case.__name__ for case in group)],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)

    totals = [0, 0, 0]
    with concurrent.futures.ThreadPoolExecutor(len(GROUPS)) as pool:
        for ended in pool.map(run, GROUPS):
            print(ended.stdout, flush=True)
            found = re.search(r"^(\d+) passed, (\d+) failed, (\d+) skipped$", ended.stdout, re.M)
            passed, failed, skipped = map(int, found.groups()) if found else (0, 1, 0)
            failed = failed or int(ended.returncode != 0)
            totals = [sum(pair) for pair in zip(totals, (passed, failed, skipped))]
    print("%d passed, %d failed, %d skipped" % tuple(totals))
    sys.exit(1 if totals[1] else 0)


if __name__ == "__main__":
    if sys.argv[1:]:
        report.main()
    else:
        run_groups()
