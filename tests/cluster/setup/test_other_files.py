#!/usr/bin/env tests/tools/python
"""Files beside a member's own: log files, and what installers keep in the data directory."""

import os
import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.archive import schedule
from tests.harness.cluster import SERVER, Cluster, eventually, is_kvd, reference_etcd
from tests.harness.observe import tree

STAGE = 2
NEEDS = ["servers"]


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class LogFiles(unittest.TestCase):
    def test_both_processes_log_to_a_file_that_is_rotated(self):
        with Cluster("log-file", size=1) as cluster:
            member = cluster.members[0]
            path = os.path.join(cluster.folder, "server.log")
            cluster.extra["--log-outputs"] = path
            schedule(cluster, "1s")
            cluster.start_and_wait()
            eventually("the member logs", lambda: '"event":"ready"' in read(path))
            os.rename(path, path + ".1")
            member.client.put(b"key", b"value")
            eventually("the backup process logs", lambda: '"event":"backup-made"' in read(path))
            self.assertEqual(member.terminate(), 0)
            self.assertIn('"event":"stopped"', read(path))
            self.assertEqual(member.log_text(), "")

    def test_a_full_destination_is_counted_and_stops_no_other(self):
        with Cluster("log-full", size=1, options={"--log-outputs": "/dev/full,stdout"}) as cluster:
            member = cluster.start_and_wait().members[0]
            eventually("stdout has the log", lambda: '"event":"ready"' in member.log_text())
            self.assertRegex(member.page("/metrics"), r"\nkvd_log_lines_lost_total [1-9]")

    def test_a_check_rejects_what_a_start_would(self):
        with Cluster("check-config", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            tracing = ["--enable-distributed-tracing"]
            for options, variables, code, words in (
                    (tracing, {}, 0, ""),
                    (tracing + ["--distributed-tracing-sampling-rate=-1"], {}, 0, "rate=-1"),
                    (tracing, {"OTEL_TRACES_SAMPLER": "some"}, 0, "OTEL_TRACES_SAMPLER"),
                    (tracing, {"OTEL_EXPORTER_OTLP_CERTIFICATE": "no.crt"}, 0, "no.crt"),
                    (["--audit-log", cluster.folder], {}, 2, "Is a directory"),
                    (["--audit-log", cluster.folder + "/later/log"], {}, 0, "must exist"),
                    (["--listen-client-urls=http://127.0.0.1:1",
                      "--listen-metrics-urls=http://127.0.0.1:1"], {}, 2, "same address"),
                    (["--data-dir", member.data_dir, "--name", member.name], {}, 0, "")):
                done = subprocess.run([SERVER, "--check-config", *options], env=variables,
                                      capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual(done.returncode, code, options)
                self.assertIn(words, done.stderr)

    def test_a_wrong_destination_is_rejected(self):
        with Cluster("log-wrong", size=1) as cluster:
            member = cluster.members[0]
            missing = os.path.join(cluster.folder, "missing", "server.log")
            for outputs, words in (("stdrr", "must be stderr"), (missing, "No such file"),
                                   (cluster.folder, "Is a directory")):
                cluster.extra["--log-outputs"] = outputs
                checked = subprocess.run([SERVER, "--check-config", "--log-outputs", outputs],
                                         capture_output=True, text=True, timeout=60, check=False)
                self.assertEqual(checked.returncode, 2)
                self.assertIn(words, checked.stderr)
                cluster.start()
                self.assertEqual(member.process.wait(60), 2)
                self.assertIn(words, member.log_tail(1))


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class DataDirectory(unittest.TestCase):
    def test_files_of_an_installer_survive_a_rejoin(self):
        with Cluster("shared-directory") as cluster:
            schedule(cluster)
            first, second, member = cluster.members
            os.mkdir(member.data_dir)
            os.chmod(member.data_dir, 0o750)
            others = [os.path.join(member.data_dir, name) for name in (
                "config", "state-1.db.bak", "state-9.db.gz", "copy.db.sh", "restoring.md")]
            for path in others:
                with open(path, "w", encoding="utf-8") as file:
                    file.write("mine")
            cluster.start_and_wait()
            cluster.wait_writable(first)
            cluster.wait_equal()
            self.assertEqual(member.terminate(), 0)
            with open(os.path.join(member.data_dir, "RETIRED"), "w", encoding="utf-8") as file:
                file.write("stale an old copy\n")
            member.start(dict(cluster.options_of(member), **{"--rejoin": None}))
            eventually("it has rejoined", lambda: kvctl.has_vote(member), 120)
            eventually("its old files are removed", lambda: not any(
                name.startswith("replaced-") for name in os.listdir(member.data_dir)), 120)
            self.assertEqual({read(path) for path in others}, {"mine"})
            self.assertEqual(os.stat(member.data_dir).st_mode & 0o777, 0o750)
            self.assertIn('"event":"data-dir-shared"', member.log_text())

            # A member recognizes every file that it has created.
            self.assertEqual(second.terminate(), 0)
            with open(os.path.join(second.data_dir, "differs-1.db"), "wb"):
                pass
            cluster.start(second)
            cluster.wait_ready(second)
            self.assertNotIn("data-dir-shared", second.log_text())

    def test_the_data_of_a_real_etcd_is_refused_at_every_level(self):
        with Cluster("etcd-directory", size=1, server=reference_etcd()) as cluster:
            member = cluster.start_and_wait().members[0]
            member.kill()
            member.server = SERVER
            before = tree(member.data_dir)
            for path in ("..", ".", "member", "member/wal"):
                cluster.extra["--data-dir"] = os.path.normpath(os.path.join(member.data_dir, path))
                cluster.start()
                self.assertEqual(member.process.wait(60), 1, path)
                self.assertIn("etcd data", member.log_tail(1))
            self.assertEqual(tree(member.data_dir), before)


if __name__ == "__main__":
    report.main()
