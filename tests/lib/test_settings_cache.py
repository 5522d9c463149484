#!/usr/bin/env tests/tools/python
"""The cache of typed settings in Python, Go and Java: which cluster it serves, failed writes, and
the format of kvd 0.9.0. test_settings_cache_history.py has the slower cases."""

import json
import os
import pathlib
import shutil

from tests.harness import report
from tests.harness.cluster import eventually
from tests.lib import drivers
from tests.lib.settings_case import FOREIGN, SECONDS, CacheCase, login_dir, second_file

STAGE = 2
NEEDS = ["servers"]

SAMPLE = pathlib.Path(drivers.HERE, "samples", "settings-0.9.0.cache")  # of {"port": 90}


class Cache(CacheCase):
    def test_it_serves_a_recovery_but_not_another_cluster(self) -> None:
        self.start_cluster()
        backup = self.cluster.folder + "/backup"
        self.cluster.kvctl("snapshot", "save", backup)
        files = self.fill(1)
        other = self.new_cluster("other")
        self.restart(user=other.app)
        self.expect("refused invalid .*missing", logged=FOREIGN)

        self.reset(files, document="0" * 64)
        self.restart(user=other.app)
        self.expect("1 1 invalid")
        self.assertIn(b"0" * 64, second_file(self.caches[0]).read_bytes())

        self.reset(files)
        other.members[0].kill()
        self.restart(user=other.app, outage=True)
        self.expect("$", logged=FOREIGN)
        other.start_and_wait()
        self.expect("refused invalid .*missing")

        other.members[0].kill()
        renewal = login_dir(other.app) / "renewal.json"
        renewal.write_text(json.dumps({"endpoints": json.loads(renewal.read_text())["endpoints"]}))
        self.restart(user=other.app, outage=True)
        self.expect("1 1 failed")

        self.cluster.restore(backup)
        self.restart()
        self.expect("1 1 invalid .*missing")

    def test_a_failed_write_is_repeated_even_in_an_outage(self) -> None:
        self.start_cluster()
        missing = pathlib.Path(self.cluster.folder, "missing")
        self.caches = [missing / cache.name for cache in self.caches]
        self.put(1)
        self.restart()
        self.expect("1 1 ok", logged="cannot write the cache")
        self.put(2)
        self.expect("2 2 ok")
        self.member.kill()
        self.expect("2 2 failed")

        prepared = missing.with_name("prepared")
        for cache in self.caches:
            second_file(prepared / cache.name).mkdir(parents=True)
        prepared.rename(missing)
        eventually("the documents are written", lambda: all(
            cache.read_bytes().endswith(b'{"port": 2}') for cache in self.caches), SECONDS)
        for cache in self.caches:
            second_file(cache).rmdir()
        eventually("the second files are written", lambda: all(
            second_file(cache).is_file() for cache in self.caches), SECONDS)
        self.assertEqual(len(os.listdir(missing)), 2 * len(self.caches))
        self.restart(outage=True)
        self.expect("2 2 failed")

    def test_the_second_file_does_not_replace_the_cache_of_another_key(self) -> None:
        self.start_cluster()
        neighbor = b"kvd settings " + b"/app/cluster".hex().encode() + b"\n{}"
        for cache in self.caches:
            second_file(cache).write_bytes(neighbor)
        self.put(90)
        self.restart()
        self.expect("90 90 ok", logged="it has other content")
        self.assertEqual({(cache.read_bytes(), second_file(cache).read_bytes())
                          for cache in self.caches}, {(SAMPLE.read_bytes(), neighbor)})

    def test_the_sample_of_0_9_0_is_read_and_written_unchanged(self) -> None:
        self.start_cluster()
        for cache in self.caches:
            shutil.copy(SAMPLE, cache)
        self.restart()
        self.expect("90 90 invalid")
        for port in 91, 90:
            self.put(port)
            self.expect(f"{port} {port} ok")
        self.assertEqual({cache.read_bytes() for cache in self.caches}, {SAMPLE.read_bytes()})


if __name__ == "__main__":
    report.main()
