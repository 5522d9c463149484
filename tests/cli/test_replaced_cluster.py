#!/usr/bin/env tests/tools/python
"""kvctl when its address leads to a rebuilt, unrelated or restored cluster, and the errors of
long-running commands."""

import shutil
import subprocess

from tests.harness import cli_relay, report
from tests.harness.cli_servers import manual, needs_managed
from tests.harness.cluster import eventually

STAGE = 3
NEEDS = ["servers"]

ERROR, CONNECTION, COMPACTED, LOST = 1, 2, 6, 122
# Runs the script $1 once the file go exists.
LATER = ("--", "sh", "-c", 'touch $0.runs; until [ -e go ]; do sleep 0.05; done; eval "$1"')
rebuilds = manual("a rebuilt managed cluster has another CA, so clients cannot mistake it")
WATCH = ("kvctl", "watch", "--prefix", "/w/", "--state", "state")


class ReplacedCluster(cli_relay.Case):
    def rebuild(self, token: str = "") -> None:
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        if token:
            self.cluster.extra["--initial-cluster-token"] = token
        self.cluster.start_and_wait()

    def put(self, count: int) -> int:
        return max(int(self.member.client.put(b"/w/%d" % i, b"v")) for i in range(count))

    def await_state(self, revision: int) -> None:
        eventually("it saves", lambda: "revision %d " % revision in self.read("state"))

    def save_state(self) -> int:
        watch = self.spawn("first", *WATCH, "--rev", "1")
        revision = self.put(5)
        self.await_state(revision)
        self.stop(watch)
        return revision

    def check_jobs_cannot_write(self, token: str) -> None:
        self.member.client.put(b"/conf/a", b"1")
        script = ('kvctl put /k 1; echo plain $?; kvctl put /k 1 --fence "${KVD_FENCE:-a:1}"; '
                  'echo fenced $?')
        parents = {"lock": ("a", "--ttl", "60s"), "elect": ("b", "me", "--ttl", "60s"),
                   "watch": ("/conf/a", "--rev", "1"),
                   "reload": ("--prefix", "/conf", "--into", "conf")}
        running = {}
        for name, args in parents.items():
            running[name] = self.spawn(name, "kvctl", name, *args, *LATER, name, script)
            self.await_job(name)
        self.rebuild(token)
        self.write("go")
        for name in parents:
            self.await_output(name, "fenced ")
            self.assertRegex(self.read(name + ".out"), "(?s)another cluster.*plain 2.*fenced 2")
        self.assertEqual(self.kvctl("get", "/k"), "")
        for name in ("lock", "elect"):
            self.expect_exit(name, running[name], LOST)

    @rebuilds
    def test_jobs_cannot_write_to_a_rebuilt_cluster(self) -> None:
        self.check_jobs_cannot_write("")

    @rebuilds
    def test_jobs_cannot_write_to_a_cluster_with_another_id(self) -> None:
        self.check_jobs_cannot_write("other")

    def test_a_job_keeps_its_fence_and_reentrancy_through_a_restore(self) -> None:
        script = ('kvctl put /k 1 --fence "$KVD_FENCE" && '
                  'kvctl lock a --wait 5s -- kvctl lock a --wait 5s -- true')
        job = self.spawn("job", "kvctl", "lock", "a", "--ttl", "60s", *LATER, "job", script)
        self.await_job("job")
        self.save(self.cluster)
        self.restore(self.cluster)
        self.write("go")
        self.expect_exit("job", job, 0)

    @manual("kvd init has no --bump-revision")
    def test_a_context_remembers_a_restore_with_a_small_revision(self) -> None:
        self.kvctl("put", "/k", "1")
        self.save(self.cluster)
        self.member.kill()
        shutil.copytree(self.member.data_dir, self.path("original"))
        self.cluster.start_and_wait()
        self.restore(self.cluster, "--bump-revision", "100")
        self.kvctl("put", "/k", "2")
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        shutil.copytree(self.path("original"), self.member.data_dir)
        self.cluster.start_and_wait()
        put = self.spawn("put", "kvctl", "put", "/k", "3", "--command-timeout", "1s")
        self.expect_exit("put", put, CONNECTION)
        self.assertIn("a recovery has replaced this cluster", self.read("put.out"))

    @rebuilds
    def test_waiting_commands_name_the_other_cluster(self) -> None:
        self.member.client.put(b"/conf/a", b"1")
        self.enqueue("holder", "elect", "svc", "me")
        self.enqueue("waiter", "lock", "svc")
        self.start("listen", "elect", "--listen", "svc", "--debug")
        self.start("watch", "watch", "/conf/a", "--rev", "1", "--", "touch", "watch.runs")
        self.start("reload", "reload", "--prefix", "/conf", "--into", "conf", *LATER, "reload")
        self.await_output("listen", "me\n")
        # A client without a command fetches its cluster's origin in the background, before the
        # member list. Until then it takes another cluster at its address for a restored one.
        self.await_output("listen", "listed the members")
        self.await_job("watch")
        self.await_job("reload")
        self.rebuild("other")
        for name in ("waiter", "listen", "watch", "reload"):
            self.await_output(name, "Cluster not found")
            self.assertRegex(self.read(name + ".out"), "Cluster not found: .*another cluster")

    @rebuilds
    def test_a_state_file_is_refused_by_a_rebuilt_cluster(self) -> None:
        self.save_state()
        self.rebuild()
        for count in (2, 9):  # behind the saved revision, then beyond it
            revision = self.put(count)
            self.expect_exit("again", self.spawn("again", *WATCH), COMPACTED)
            self.assertNotIn("PUT", self.read("again.out"))
        watch = self.spawn("reread", *WATCH, "--on-compacted", "reread")
        self.await_state(revision)
        self.stop(watch)
        self.assertEqual(self.read("reread.out").count("PUT"), 9)
        self.spawn("last", *WATCH)
        self.await_state(self.put(1))

    def test_a_state_file_survives_elections_but_no_rollback(self) -> None:
        watch = self.spawn("first", *WATCH, "--rev", "1")
        self.await_state(self.put(2))
        self.member.kill()
        shutil.copytree(self.member.data_dir, self.path("copy"))
        self.cluster.start_and_wait()
        self.await_state(self.put(3))
        self.stop(watch)
        watch = self.spawn("second", *WATCH)
        self.await_state(self.put(1))
        self.stop(watch)
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        shutil.move(self.path("copy"), self.member.data_dir)
        self.cluster.start_and_wait()
        self.put(9)
        self.expect_exit("third", self.spawn("third", *WATCH), COMPACTED)

    def test_a_released_state_file_resumes_unless_it_is_ahead(self) -> None:
        revision = self.save_state()
        head = "".join(self.read("state").splitlines(keepends=True)[:2])
        self.write("state", head + "revision %d events 0\n" % (revision + 1))
        self.expect_exit("ahead", self.spawn("ahead", *WATCH), COMPACTED)
        self.write("state", head + "revision %d events 0\n" % (revision - 2))
        self.spawn("behind", *WATCH)
        self.await_state(revision)
        self.assertEqual(self.read("behind.out").count("PUT"), 2)


class Errors(cli_relay.Case):
    def test_a_failed_write_to_stdout_names_its_cause(self) -> None:
        self.enqueue("leader", "elect", "svc", "me")
        self.member.client.put(b"key", b"1")
        for command in ("lock a", "lock a -w json", "elect a me", "elect --listen svc",
                        "watch key --rev 1"):
            process = self.spawn("full", "sh", "-c", "exec kvctl %s >/dev/full" % command)
            self.expect_exit("full", process, ERROR)
            self.assertIn("stdout: No space left on device", self.read("full.out"), command)

    @needs_managed
    def test_a_paused_tls_member_is_not_taken_for_a_wrong_scheme(self) -> None:
        self.member.pause()
        process = self.spawn("get", "kvctl", "get", "key", "--dial-timeout", "500ms")
        self.expect_exit("get", process, CONNECTION)
        self.member.resume()
        self.assertIn("handshake: no answer in time; the server may be hung", self.read("get.out"))
        self.assertNotIn("use TLS", self.read("get.out"))


class QuorumLoss(cli_relay.Case):
    size = 3

    def test_a_lock_without_a_quorum_is_a_connection_error(self) -> None:
        self.kvctl("context", "set", "kvd", "--endpoints",
                   ",".join(each.client_url for each in self.cluster.members))
        for member in self.cluster.members[1:]:
            member.kill()
        eventually("it has no leader", lambda: "no leader" in subprocess.run(
            ["kvctl", "get", "key", "--command-timeout", "1s"], env=self.env, text=True,
            capture_output=True, check=False).stderr, pause=0.2)
        for args in (("lock", "a", "--try"), ("elect", "a", "me", "--wait", "1s")):
            process = self.spawn("try", "kvctl", *args, "--command-timeout", "1s")
            self.expect_exit("try", process, CONNECTION)


if __name__ == "__main__":
    report.main()
