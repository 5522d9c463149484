#!/usr/bin/env tests/tools/python
"""kvd and kvctl under the names etcd, etcdctl and etcdutl: the steps of installers' scripts, and
a comparison with Debian's etcdctl (or the 3.4 or 3.5 that the variable ETCDCTL names)."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import cluster, ports, report
from tests.harness import secure  # first: it configures grpc
from tests.harness.cluster import Cluster, eventually

STAGE = 2
NEEDS = ["servers"]

REAL = os.environ.get("ETCDCTL", "etcdctl")
LINKS = os.path.join(tempfile.gettempdir(), "kvd-names-" + os.urandom(4).hex())
ETCD, ETCDCTL, ETCDUTL = (os.path.join(LINKS, name) for name in ("etcd", "etcdctl", "etcdutl"))
FORCE = {"--force-new-cluster": None}


def setUpModule():
    os.mkdir(LINKS, 0o700)
    unittest.addModuleCleanup(shutil.rmtree, LINKS)
    for link, program in ((ETCD, cluster.SERVER), (ETCDCTL, secure.KVCTL), (ETCDUTL, secure.KVCTL)):
        os.symlink(os.path.abspath(program), link)


def run(*command, cwd=None, **variables):
    patient = {"ETCDCTL_API": "3", "ETCDCTL_COMMAND_TIMEOUT": "30s", "ETCDCTL_DIAL_TIMEOUT": "30s"}
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False,
                          cwd=cwd, stdin=subprocess.DEVNULL,
                          env={**cluster.environment(), **patient, **variables})


def must(*command, **more):
    ended = run(*command, **more)
    assert ended.returncode == 0, (command, ended.returncode, ended.stdout, ended.stderr)
    return ended.stdout


def ctl(member, *words):
    return must(ETCDCTL, "--endpoints", member.client_url, *words)


def member_names(member):
    return sorted(line.split(", ")[2] for line in ctl(member, "member", "list").splitlines())


def refused_start(members, member, program=ETCD):
    options = members.options_of(member)
    ended = run(program, *(word for option in options.items() for word in option))
    assert ended.returncode != 0
    return ended.stderr


def restore_options(members, member):
    return ["--name", member.name, "--initial-cluster", members.initial_cluster(),
            "--initial-cluster-token", "restored", "--initial-advertise-peer-urls", member.peer_url]


def steady(text):
    """Without durations, and the column widths that depend on them."""
    if not re.search(r"[\d.]+[mµ]?s\b", text):
        return text
    return re.sub(r"([ -])\1+", r"\1", re.sub(r"[\d.]+[mµ]?s\b", "TIME", text))


class Output(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.members = Cluster("etcd-names-output", 1, server=ETCD)
        cls.addClassCleanup(cls.members.close)
        cls.member = cls.members.members[0]
        urls = cls.member.client_url + "," + cls.member.client_url.replace("127.0.0.1", "localhost")
        cls.members.extra = {"--advertise-client-urls": urls}
        cls.members.start_and_wait()
        cls.members.wait_writable(cls.member, b"key")

    def both(self, *words, **variables):
        variables.setdefault("ETCDCTL_ENDPOINTS", self.member.client_url)
        return run(ETCDCTL, *words, **variables), run(REAL, *words, **variables)

    def test_output_equals_that_of_etcdctl(self):
        for line in ("member list", "member list -w table", "member list --write-out=json",
                     "endpoint health -w table", "-w json endpoint health",
                     "get key -w json", "alarm list",
                     "--keepalive-time 5s get --keepalive-timeout=9s key"):
            with self.subTest(line):
                ours, real = self.both(*line.split())
                self.assertEqual((ours.returncode, real.returncode), (0, 0), ours.stderr)
                self.assertEqual(steady(ours.stdout), steady(real.stdout))

    def test_output_that_changed_after_etcdctl_3_4_is_the_newer_one(self):
        ours, real = self.both("endpoint", "health")
        self.assertEqual(steady(ours.stdout), steady(real.stdout or real.stderr))

        ours, real = (json.loads(ended.stdout)["members"][0]["ID"]
                      for ended in self.both("member", "list", "-w", "json", "--hex"))
        self.assertEqual(ours, "%x" % real if isinstance(real, int) else real)

    def test_endpoint_status_equals_that_of_etcdctl(self):
        def same(form):  # sizes and indexes can change between the two commands
            ours, real = self.both("endpoint", "status", "-w", form)
            self.assertEqual(ours.stdout, real.stdout)
            return self.member.client_url in ours.stdout

        for form in ("simple", "table"):
            eventually("the same status as " + form, lambda form=form: same(form))
        ours, real = (json.loads(ended.stdout)[0]
                      for ended in self.both("endpoint", "status", "-w", "json"))
        self.assertLessEqual(set(real["Status"]) - {"downgradeInfo"}, set(ours["Status"]))
        self.assertEqual(ours["Status"]["leader"], real["Status"]["header"]["member_id"])

    def test_failures_have_the_exit_codes_and_messages_of_etcdctl(self):
        for words, message in (
                (["member", "remove", "abc"], "etcdserver: member not found"),
                (["member", "add", "m2", "--peer-urls=" + self.member.peer_url],
                 "Peer URLs already exists"),
                (["member", "remove"], "Error: ")):
            ours, real = self.both(*words)
            self.assertEqual((ours.returncode, ours.stdout), (real.returncode, ""), words)
            self.assertIn(message, ours.stderr)
            self.assertIn(message, real.stderr)

    def test_an_unreachable_endpoint_is_reported_on_stderr(self):
        down = "http://127.0.0.1:%d" % ports.take()
        brief = {"ETCDCTL_ENDPOINTS": down, "ETCDCTL_COMMAND_TIMEOUT": "100ms",
                 "ETCDCTL_DIAL_TIMEOUT": "100ms"}
        for ended in self.both("endpoint", "health", **brief):
            self.assertEqual((ended.returncode, ended.stdout), (1, ""))
            self.assertIn(down + " is unhealthy: failed to commit proposal: ", ended.stderr)
            self.assertTrue(ended.stderr.endswith("\nError: unhealthy cluster\n"), ended.stderr)
        self.assertEqual([ended.returncode for ended in self.both("member", "list", **brief)],
                         [1, 1])
        self.assertEqual(run(secure.KVCTL, "member", "list", **brief).returncode, 2)

    def test_member_add_prints_what_etcdctl_prints(self):
        add = ["member", "add", "m2", "--learner",
               "--peer-urls=http://127.0.0.1:%d" % ports.take()]

        def added(program, form):
            text = must(program, "--endpoints", self.member.client_url, *add, "-w", form)
            new = re.search(r"^(\w+), unstarted", ctl(self.member, "member", "list"), re.M)[1]
            self.assertRegex(ctl(self.member, "member", "remove", new),
                             r"^Member +%s removed from cluster +\w+\n$" % new)
            text = re.sub(r" *%s|%d" % (new, int(new, 16)), "1", text).replace(" as learner", "")
            return sorted(re.split(r'[\n,"{}\[\]]', text))  # the random ID decides the order

        for form in ("simple", "json"):
            self.assertEqual(added(ETCDCTL, form), added(REAL, form))

    def test_member_add_prints_names_that_a_shell_reads_as_text(self):
        name = 'a"$HOME`b`\\'
        text = ctl(self.member, "member", "add", name, "--learner",
                   "--peer-urls=http://127.0.0.1:%d" % ports.take())
        ctl(self.member, "member", "remove", text.split()[1])

        variables = text.split("\n\n")[1]
        self.assertEqual(must("sh", "-c", variables + 'printf %s "$ETCD_NAME"'), name)

    def test_versions(self):
        version = self.member.client.status().version
        self.assertEqual(must(ETCD, "--version").splitlines()[0], "etcd Version: " + version)
        for program in (ETCDCTL, ETCDUTL):
            self.assertEqual(must(program, "version").splitlines()[:2], [
                "%s version: %s" % (os.path.basename(program), version),
                "API version: " + version.rsplit(".", 1)[0]])

    def test_the_v2_api_is_rejected(self):
        ended = run(ETCDCTL, "--endpoints", self.member.client_url, "rm", "key", ETCDCTL_API="2")

        self.assertEqual(ended.returncode, 1)
        self.assertIn("set ETCDCTL_API=3", ended.stderr)
        self.assertEqual(self.member.client.get(b"key").value, b"yes")

    def test_settings_for_kvctl_do_not_apply(self):
        contexts = {"KVCTL_CONTEXTS_FILE": os.path.join(LINKS, "contexts.json")}
        down = "127.0.0.1:%d" % ports.take()
        must(secure.KVCTL, "context", "set", "other", "--endpoints", down, **contexts)

        self.assertEqual(must(ETCDCTL, "get", "key", ETCDCTL_ENDPOINTS=self.member.client_url,
                              KVCTL_ENDPOINTS=down, KVCTL_CONTEXT="other", **contexts),
                         "key\nyes\n")


class Restore(unittest.TestCase):
    def test_three_members_with_tls_are_restored_in_the_ways_of_three_installers(self):
        with secure.SecureCluster("etcd-names-tls", server=ETCD) as members:
            first, second, third = members.start_and_wait().members
            tls = {"ETCDCTL_" + name: os.path.join(members.pki, file) for name, file in (
                ("CACERT", "ca.crt"), ("CERT", "root.crt"), ("KEY", "root.key"))}
            tls["ETCDCTL_ENDPOINTS"] = "https://[127.0.0.1]:%d" % first.client_port
            snapshot = os.path.join(members.folder, "snapshot.db")
            revision = members.wait_writable(first, b"saved")
            self.assertEqual(must(ETCDCTL, "snapshot", "save", snapshot, **tls),
                             "Snapshot saved at %s\n" % snapshot)
            status = json.loads(must(ETCDUTL, "snapshot", "status", snapshot, "-w", "json"))
            self.assertGreaterEqual(status["revision"], revision)
            self.assertEqual(status["totalSize"], os.path.getsize(snapshot))
            self.assertRegex(must(ETCDCTL, "snapshot", "status", snapshot),
                             r"^%x, %d, 1, [\d.]+ kB\n$" % (status["hash"], status["revision"]))
            self.assertRegex(must(ETCDUTL, "--write-out=table", "snapshot", "status", snapshot),
                             r"\| +HASH +\| +REVISION +\| TOTAL KEYS \| TOTAL SIZE \|")
            members.wait_writable(first, b"later")
            for member in members.members:
                self.assertEqual(member.terminate(), 0)

            # Kubespray deletes the data directory and restores in its place.
            shutil.rmtree(first.data_dir)
            must(ETCDCTL, "snapshot", "restore", snapshot, *restore_options(members, first),
                 "--data-dir", first.data_dir, **tls)
            # kubeasz restores to the default directory and replaces only member/.
            shutil.rmtree(os.path.join(second.data_dir, "member"))
            must(ETCDUTL, "snapshot", "restore", "snapshot.db", *restore_options(members, second),
                 cwd=members.folder)
            must("cp", "-rf", "m2.etcd/member", second.data_dir + "/", cwd=members.folder)
            # RKE passes an endpoint in brackets, and moves the directory's contents.
            shutil.rmtree(third.data_dir)
            must(ETCDCTL, "--endpoints=[%s]" % third.endpoint, "snapshot", "restore", snapshot,
                 "--data-dir=staged/", *restore_options(members, third), cwd=members.folder)
            must("sh", "-c", "mkdir m3 && mv staged/* m3", cwd=members.folder)
            members.start_and_wait()

            health = eventually("three healthy members", lambda: re.fullmatch(
                r"(\S+ is healthy: .*\n){3}",
                must(ETCDCTL, "endpoint", "--cluster", "health", **tls)))
            self.assertIn(third.client_url, health[0])
            self.assertEqual([kv.key for kv in members.wait_equal().kvs], [b"saved"])

    def test_a_restore_with_only_a_data_directory_starts_under_the_old_name(self):
        with Cluster("etcd-names-kubeadm", 1, server=ETCD) as members:
            member = members.start_and_wait().members[0]
            members.wait_writable(member, b"saved")
            snapshot = os.path.join(members.folder, "snapshot.db")
            ctl(member, "snapshot", "save", snapshot)
            restore = (ETCDUTL, "--data-dir", member.data_dir, "snapshot", "restore", snapshot)
            self.assertEqual(run(*restore).returncode, 1)  # the member's data is still there
            member.terminate()
            shutil.rmtree(member.data_dir)
            must(*restore)

            for extra in (FORCE, {}):
                members.extra = extra
                members.start_and_wait()
                self.assertEqual(member.client.get(b"saved").value, b"yes")
                eventually("the member has its name and URL", lambda: "m1, %s," % member.peer_url
                           in ctl(member, "member", "list"))
                self.assertEqual(member.terminate(), 0)

    def test_existing_data_is_never_taken_for_an_empty_directory(self):
        with Cluster("etcd-names-layout", 1) as members:
            member = members.start_and_wait().members[0]
            members.wait_writable(member, b"kept")
            member.terminate()
            member.server = ETCD
            members.start_and_wait()
            self.assertEqual(member.client.get(b"kept").value, b"yes")
            member.terminate()

            nested = os.path.join(member.data_dir, "member")
            os.mkdir(nested)
            shutil.copy(os.path.join(member.data_dir, "IDENTITY"), nested)
            self.assertIn("both ", refused_start(members, member))

            member.data_dir = os.path.join(members.folder, "other")
            os.mkdir(member.data_dir)
            shutil.move(nested, member.data_dir)
            self.assertIn("/other/member", refused_start(members, member, cluster.SERVER))

            os.remove(os.path.join(member.data_dir, "member", "IDENTITY"))
            os.mkdir(os.path.join(member.data_dir, "member", "wal"))
            self.assertIn("contains etcd data", refused_start(members, member))

    def test_a_damaged_directory_is_not_taken_for_an_empty_one(self):
        with Cluster("etcd-names-damaged", 1) as members:
            member = members.start_and_wait().members[0]
            member.terminate()
            for name in "IDENTITY", "CURRENT", "STARTS", "vote":
                os.remove(os.path.join(member.data_dir, name))

            self.assertIn("no IDENTITY", refused_start(members, member, ETCD))

    def test_an_empty_default_directory_does_not_hide_the_default_of_kvd(self):
        with Cluster("etcd-names-default", 1) as members:
            member = members.members[0]
            member.wrapper = ["env", "--chdir", members.folder]
            options = members.options_of(member)
            del options["--data-dir"]
            member.start(options)
            members.wait_writable(member, b"kept")
            member.terminate()
            os.mkdir(os.path.join(members.folder, "m1.etcd"))

            member.server = ETCD
            member.start(options)

            members.wait_writable(member)
            self.assertTrue(member.client.get(b"kept"))


class AutoTls(unittest.TestCase):
    def test_certificates_are_where_etcd_keeps_them(self):
        with Cluster("etcd-names-auto-tls", 1, server=ETCD) as members:
            member = members.members[0]
            member.wrapper = ["env", "--chdir", members.folder]
            options = members.options_of(member)
            del options["--data-dir"]
            options["--listen-client-urls"] += ",https://127.0.0.1:%d" % ports.take()
            options["--auto-tls"] = None

            for top, extra in ("m1.etcd", {}), ("given", {"--data-dir": "given/"}):
                member.start({**options, **extra})
                members.wait_ready()
                self.assertEqual(member.terminate(), 0)
                self.assertEqual(sorted(os.listdir(os.path.join(members.folder, top))),
                                 ["fixtures", "member"])


class ForceNewCluster(unittest.TestCase):
    def test_it_keeps_running_and_takes_effect_once(self):
        with Cluster("etcd-names-force", 2, server=ETCD) as members:
            survivor, lost = members.start_and_wait().members
            members.wait_writable(survivor, b"kept")
            survivor.kill()
            lost.kill()
            members.members.remove(lost)
            members.extra = FORCE
            members.start_and_wait()
            members.wait_writable(survivor)
            self.assertEqual(survivor.client.get(b"kept").value, b"yes")
            self.assertEqual(member_names(survivor), ["m1"])

            # The option stays, also for a new member, which starts from member add's variables.
            shutil.rmtree(lost.data_dir)
            members.members.append(lost)
            added = ctl(survivor, "member", "add", lost.name, "--peer-urls", lost.peer_url)
            lost.variables = dict(re.findall(r'^(ETCD_\w+)="(.*)"$', added, re.M))
            lost.start({option: value for option, value in members.options_of(lost).items()
                        if not option.startswith(("--initial-", "--name"))})
            members.wait_ready(lost)
            eventually("it votes", lambda: "gets its vote" in survivor.log_text())
            cluster_id = survivor.client.status().header.cluster_id
            survivor.kill()
            lost.kill()
            for member in members.members:  # alone at first, so that no quorum responds
                members.start(member)
                eventually("it has opened", lambda m=member: m.client.status().raftTerm > 0)
            members.wait_ready()
            self.assertEqual(member_names(survivor), ["m1", "m2"])
            self.assertEqual(survivor.client.status().header.cluster_id, cluster_id)
            self.assertIn("cluster-force-ignored", survivor.log_text())

            # After one start without the option, it takes effect again.
            lost.kill()
            for extra in ({}, FORCE):
                survivor.kill()
                members.extra = extra
                members.start(survivor)
                eventually("it has opened", lambda: survivor.client.status().raftTerm > 0)
            members.wait_writable(survivor)
            self.assertEqual(member_names(survivor), ["m1"])


if __name__ == "__main__":
    report.main()
