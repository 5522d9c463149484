#!/usr/bin/env tests/tools/python
"""libkvd as its users have it: installed, found by pkg-config, and linked with their programs.

The examples of the repository are built both ways, against the shared and the static library,
and run against a cluster of three. Other programs connect to a managed cluster with a login's
files: they call each function, and one checks watches, caches and leases while members are killed.

With RELEASED, the tree of a released version, all are compiled and linked with its library, and
run with this one; the examples and the last program are those of its time.
"""

import concurrent.futures
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

from tests.harness import report, timing
from tests.harness.app_cluster import AppCluster, login_files
from tests.harness.cluster import Cluster, eventually
from tests.harness.logins import key_id
from tests.harness.ports import ROOT
from tests.lib import packages
from tests.lib.drivers import Failed
from tests.lib.libkvd_connect import Contexts

STAGE = 2
NEEDS = ["servers"]

TESTS = os.path.join(ROOT, "tests")
FOLDER = os.path.join(ROOT, "build", "lib-tests", os.environ.get("SUITE", "by-hand"))
PREFIX = "/opt/kvd"
LIBDIR = FOLDER + "/root" + PREFIX + "/lib"
SOURCES = os.environ.get("RELEASED", ROOT)
LINKED = FOLDER + "/released" if SOURCES != ROOT else FOLDER + "/root"
EXAMPLES = ("config", "fenced", "leader", "service") + (("release",) if SOURCES == ROOT else ())
CHAPTERS = ("keys", "leases", "locks")
LIMIT_SECONDS = 60
SOAK_SECONDS = 10
ENDINGS = 50
DRIVER = ["env", "LD_LIBRARY_PATH=" + LIBDIR, os.path.join(FOLDER, "driver")]


def run(command, **options):
    ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False,
                           **options)
    assert ended.returncode == 0, "%s\n%s%s" % (command, ended.stdout, ended.stderr)
    return ended.stdout


def pkg_config(*arguments):
    environment = dict(os.environ, PKG_CONFIG_PATH=LINKED + PREFIX + "/lib/pkgconfig",
                       PKG_CONFIG_SYSROOT_DIR=LINKED)
    return run(["pkg-config", *arguments, "kvd"], env=environment).split()


def install(tree, root):
    environment = {name: value for name, value in os.environ.items()
                   if name not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL")}
    run(["make", "-s", "-C", tree, "install", "DESTDIR=" + root, "PREFIX=" + PREFIX],
        env=environment)


def compile_program(source, target, static=False, libraries=()):
    command = ["cc", "-std=c11", "-D_DEFAULT_SOURCE", "-Wall", "-Wextra", "-Werror", "-o", target,
               source, *pkg_config("--cflags")]
    if static:
        # The sysroot is put before the paths of the system's own libraries, too.
        found = [flag for flag in pkg_config("--static", "--libs") if flag != "-lkvd"]
        command.append(LINKED + PREFIX + "/lib/libkvd.a")
        command += [flag for flag in found if flag.startswith("-l")]
    else:
        command += pkg_config("--libs")
    run(command + list(libraries))


def program(name):
    return os.path.join(FOLDER, name)


def start(name, *arguments, **login):
    environment = dict(os.environ, LD_LIBRARY_PATH=LIBDIR, **login)
    return subprocess.Popen([program(name), *arguments], stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE, text=True, env=environment)


def start_example(name, endpoints, *arguments, context=None):
    """Those of released versions take the endpoints as an argument."""
    if "kvd_connect" not in called_in(os.path.join(SOURCES, "cli", "lib", "kvd.h")):
        return start(name, endpoints, *arguments)
    with tempfile.NamedTemporaryFile("w", dir=FOLDER, delete=False) as file:
        json.dump({"current": "a", "contexts": {"a": dict(context or {}, endpoints=endpoints)}},
                  file)
    return start(name, *arguments, KVCTL_CONTEXTS_FILE=file.name)


def finish(process, code=0):
    out, err = process.communicate(timeout=LIMIT_SECONDS)
    assert process.returncode == code, "exit code %d\n%s%s" % (process.returncode, out, err)
    return out


def lines_until(process, wanted):
    """Reads up to, and with, the line that contains the text."""
    seen = []
    for line in process.stdout:
        seen.append(line.rstrip("\n"))
        if wanted in line:
            return seen
    raise AssertionError("%r never came after %s: %s" % (wanted, seen, process.stderr.read()))


def setUpModule():
    shutil.rmtree(FOLDER, ignore_errors=True)
    os.makedirs(FOLDER)
    install(ROOT, FOLDER + "/root")
    if SOURCES != ROOT:
        install(SOURCES, LINKED)
    for name in EXAMPLES:
        source = os.path.join(SOURCES, "cli", "lib", "examples", name + ".c")
        compile_program(source, program(name))
        compile_program(source, program(name + "-static"), static=True)
    compile_program(os.path.join(SOURCES, "tests", "lib", "soak.c"), program("soak"))
    for name in CHAPTERS:
        compile_program(os.path.join(TESTS, "lib", name + ".c"), program(name))
    if SOURCES == ROOT:
        for name in ("abi", "ending", "forking", "pending", "releases"):
            compile_program(os.path.join(TESTS, "lib", name + ".c"), program(name))
        compile_program(os.path.join(TESTS, "lib", "driver.c"), program("driver"),
                        libraries=["-ljansson"])


def called_in(path):
    """Functions of libkvd that are called, or declared, outside of comments."""
    with open(path, encoding="ascii") as file:
        return set(re.findall(r"\b(kvd_\w+)\(", re.sub(r"(?s)/\*.*?\*/", "", file.read())))


class Library(unittest.TestCase):
    def test_each_function_is_called_by_a_program_here(self):
        declared = called_in(FOLDER + "/root" + PREFIX + "/include/kvd.h")
        called = set().union(*map(called_in, glob.glob(os.path.join(TESTS, "lib", "*.c"))))

        self.assertIn("kvd_open", declared)
        self.assertEqual(sorted(declared - called), [])

    @unittest.skipIf(os.environ.get("INSTRUMENTED"), "the counters of make coverage add symbols")
    def test_only_public_functions_are_exported(self):
        shown = run(["nm", "-D", "--defined-only", LIBDIR + "/libkvd.so"]).splitlines()
        names = [line.split()[-1] for line in shown]

        self.assertIn("kvd_open", names)
        self.assertEqual([name for name in names if not name.startswith("kvd_")], [])

    @unittest.skipIf(os.environ.get("INSTRUMENTED"), "the counters of make coverage add symbols")
    def test_the_static_library_defines_no_other_global_name(self):
        shown = run(["nm", "-g", "--defined-only", LIBDIR + "/libkvd.a"]).splitlines()
        names = [line.split()[-1] for line in shown if len(line.split()) == 3]

        self.assertIn("kvd_open", names)
        self.assertEqual([name for name in names if not name.startswith("kvd_")], [])

    def test_programs_ask_for_the_soname(self):
        shown = run(["readelf", "-d", program("config")])
        self.assertIn("libkvd.so.0", shown)
        self.assertNotIn("libkvd", run(["readelf", "-d", program("config-static")]))

    @unittest.skipIf(SOURCES != ROOT, "it is about this header")
    def test_programs_of_this_soname_keep_what_they_were_linked_with(self):
        self.assertIn("74 functions", finish(start("abi")))

    def test_the_header_serves_cxx_too(self):
        if shutil.which("c++") is None:
            self.skipTest("no C++ compiler")
        source = os.path.join(FOLDER, "cxx.cc")
        with open(source, "w", encoding="ascii") as file:
            file.write("#include <kvd.h>\nint main() { return kvd_key(\"a\").key.len != 1 || "
                       "kvd_version()[0] == 0; }\n")
        run(["c++", "-Wall", "-Wextra", "-Werror", "-o", program("cxx"), source,
             *pkg_config("--cflags"), *pkg_config("--libs")])
        run([program("cxx")], env=dict(os.environ, LD_LIBRARY_PATH=LIBDIR))


class Shared(unittest.TestCase):
    kind = AppCluster

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.kind("libkvd-" + cls.__name__, options={"--max-concurrent-streams": "8"})
        cls.addClassCleanup(cls.cluster.close)
        cls.client = cls.cluster.start_and_wait().members[0].client
        # The first endpoint is dead: every program has to go on to the next.
        cls.endpoints = ",".join(["127.0.0.1:1"] + [m.endpoint for m in cls.cluster.members])


class Functions(Shared):
    def start(self, name, *arguments):
        return start(name, self.endpoints, *arguments, **login_files(self.cluster))

    def test_functions_do_what_the_header_says(self):
        keys, leases, locks = [self.start(name) for name in CHAPTERS]

        finish(locks)
        finish(leases)
        self.assertEqual(os.path.realpath(LIBDIR + "/libkvd.so"),
                         os.path.realpath(LIBDIR) + "/libkvd.so." + finish(keys).strip())

    @unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
    def test_whatever_waits_can_be_ended_at_any_moment(self):
        done = finish(self.start("ending", str(ENDINGS)))

        self.assertGreater(int(done.split()[0]), ENDINGS)
        timing.limit("the slowest cancellation", int(done.split()[-2]) / 1000, 2)

    @unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
    def test_one_thread_waits_for_many_locks(self):
        finish(self.start("pending"))

    @unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
    def test_a_forked_child_opens_its_own_client(self):
        finish(self.start("forking"))

    @unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
    def test_releases_and_layers_are_read(self):
        finish(self.start("releases"))


@unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
class Connect(Contexts, unittest.TestCase):
    command = DRIVER


@unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
class Troubles(packages.Fixture, packages.Troubles, unittest.TestCase):
    command = DRIVER

    def test_a_cache_behind_a_blocked_callback_is_stale(self):
        driver = self.driver()
        driver("block", "stuck", value="1")
        driver("put", "stuck", value="2")
        eventually("it reports the delay", lambda: driver("blocked-stale"))

    def test_every_call_with_a_revoked_key_is_refused(self):
        login = self.cluster.login("revoked-user")
        self.cluster.kvctl("user", "grant-role", "revoked-user", "app", "--command-timeout", "60s")
        self.cluster.wait_ready()
        served, unserved = (self.driver(**login.tls_files()) for _ in range(2))
        served("put", "revoked-key", value="1")
        self.cluster.kvctl("cert", "revoke", key_id(login), "--command-timeout", "60s")
        self.cluster.wait_ready()

        for driver in (served, unserved) * 3:
            with self.assertRaisesRegex(Failed, "key is revoked"):
                driver("put", "revoked-key", value="2")


class Examples(Shared):
    kind = AppCluster if SOURCES == ROOT else Cluster  # released examples take no TLS files

    def start(self, name, *arguments):
        files = dict(zip(("cacert", "cert", "key"), map(login_files(self.cluster).get, (
            "ca_file", "cert_file", "key_file"))))
        return start_example(name, self.endpoints, *arguments,
                             context={field: path for field, path in files.items() if path})

    def both(self, name, test):
        """Runs the test for both builds at once, because the programs mostly sleep."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(test, (name, name + "-static")))

    def test_config_follows_changes(self):
        def test(built):
            prefix = built + "/"
            self.client.put(prefix.encode() + b"a", b"1")
            process = self.start(built, prefix, "6")
            loaded = lines_until(process, "loaded")
            self.client.put(prefix.encode() + b"b", b"2")
            changed = lines_until(process, "revision")
            self.client.delete(prefix.encode() + b"a")
            rest = finish(process)

            self.assertEqual(loaded[0], prefix + "a = 1")
            self.assertEqual(changed[0], prefix + "b = 2")
            self.assertIn(prefix + "a deleted", rest)
            self.assertIn("1 keys, stale for 0 ms", rest)

        self.both("config", test)

    @unittest.skipIf(SOURCES != ROOT, "the released library cannot do that")
    def test_releases_are_followed(self):
        backup = os.path.join(FOLDER, "backup")

        def switch(name, text):
            self.client.put(("/release/releases/%s/server.ini" % name).encode(), text)
            self.client.put(b"/release/current", ("/release/releases/%s/" % name).encode())
        switch("v1", b"port=1\n")
        # The debounce delay is 1 to 2 s, depending on the host name.
        process = self.start("release", "/release", "10", backup)
        lines_until(process, "v1: port=1")
        switch("v2", b"none")
        time.sleep(1.5)
        switch("v3", b"port=3\n")
        self.assertEqual(finish(process), "v3: port=3\n1 files of v3\n")
        self.assertEqual(finish(start_example("release-static", "127.0.0.1:1", "/release", "0",
                                              backup)),
                         "v3: port=3\nfrom the backup\n1 files of v3\n")

    def test_instances_are_registered_until_they_end(self):
        def test(built):
            first = self.start(built, built, "10.0.0.1:80", "8")
            lines_until(first, "instance 10.0.0.1:80")
            second = finish(self.start(built, built, "10.0.0.2:80", "0"))
            taken = finish(self.start(built, built, "10.0.0.1:80", "0"), code=1)

            self.assertIn("instance 10.0.0.1:80\ninstance 10.0.0.2:80", second)
            self.assertIn("is taken", taken)
            self.assertIn("still alive", finish(first))
            left = finish(self.start(built, built, "10.0.0.3:80", "0"))
            self.assertEqual(left.count("instance"), 1)

        self.both("service", test)

    def test_leaders_follow_each_other(self):
        def test(built):
            first = self.start(built, built, "one", "1")
            lines_until(first, "one leads")
            second = self.start(built, built, "two", "0")
            lines_until(second, "two leads")
            finish(second)
            finish(first)

        self.both("leader", test)

    def test_a_killed_leader_is_replaced_after_its_ttl(self):
        first = self.start("leader", "killed", "one", "60")
        lines_until(first, "one leads")
        first.kill()
        first.communicate()
        second = self.start("leader", "killed", "two", "0")
        lines_until(second, "two leads")
        finish(second)

    def test_a_counter_under_a_lock_counts_right(self):
        workers = [self.start(built, "counting", "count", "10", "5")
                   for built in ("fenced", "fenced-static") * 2]
        tokens = [finish(worker).split()[-1] for worker in workers]

        self.assertEqual(self.client.get(b"count").value, b"40")
        self.assertEqual(len(set(tokens)), 4)

    def test_a_paused_holder_cannot_write_any_more(self):
        slow = self.start("fenced", "paused", "balance", "1000", "20")
        lines_until(slow, "locked")
        eventually("it has written", lambda: self.client.get(b"balance"))
        slow.send_signal(signal.SIGSTOP)
        quick = self.start("fenced", "paused", "balance", "1")
        finish(quick)
        before = self.client.get(b"balance").value
        slow.send_signal(signal.SIGCONT)
        finish(slow, code=4)

        self.assertEqual(self.client.get(b"balance").value, before)


class Failures(unittest.TestCase):
    def test_watch_cache_and_lease_survive_kills_and_pauses(self):
        # The program of a released version may take no TLS files.
        with (AppCluster if SOURCES == ROOT else Cluster)("libkvd-soak") as cluster:
            cluster.start_and_wait()
            endpoints = ",".join(member.endpoint for member in cluster.members)
            process = start("soak", endpoints, str(SOAK_SECONDS), **login_files(cluster))
            for member in cluster.members[:2]:
                time.sleep(1)
                member.kill()
                time.sleep(1)
                cluster.start(member)
                cluster.wait_ready()
            cluster.members[2].pause()
            time.sleep(2)
            cluster.members[2].resume()
            shown = finish(process)
            print(shown.strip())

            self.assertGreater(int(shown.split()[0]), 100)

    def test_nobody_there_is_told_soon(self):
        process = start_example("service", "127.0.0.1:1,127.0.0.1:2", "a", "b", "0")
        _, err = process.communicate(timeout=LIMIT_SECONDS)

        self.assertEqual(process.returncode, 1)
        self.assertIn("127.0.0.1:1: connect: Connection refused", err)
        self.assertIn("127.0.0.1:2: connect: Connection refused", err)


if __name__ == "__main__":
    report.main()
