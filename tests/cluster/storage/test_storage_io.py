#!/usr/bin/env tests/tools/python
"""A member's disk reads for a resumed watch, and its handling of a user's disk quota."""

import os
import subprocess
import unittest

from tests.harness import report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import WRITTEN_SECONDS, Cluster, eventually

STAGE = 2
NEEDS = ["servers"]

LARGE = b"x" * 500000

# Rejects writes that extend a file whose name ends with the text in the file LIMIT.
SHIM = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pwrite64(int fd, const void *bytes, size_t len, off64_t at)
{
    char link[64], path[4096] = "", ending[64] = "";
    struct stat file;
    ssize_t n = readlink(LIMIT, ending, sizeof(ending) - 1);
    ssize_t m;

    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    m = readlink(link, path, sizeof(path) - 1);
    if (n > 0 && m >= n && strcmp(path + m - n, ending) == 0 && fstat(fd, &file) == 0 &&
        at + (off64_t)len > file.st_size) {
        mkdir(LIMIT ".met", 0700);
        errno = EDQUOT;
        return -1;
    }
    return syscall(SYS_pwrite64, fd, bytes, len, at);
}
ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
{
    return pwrite64(fd, bytes, len, at);
}
"""


def bytes_read(member):
    with open("/proc/%d/io" % member.process.pid, encoding="ascii") as io:
        return int(io.readline().split()[1])


class StorageIo(unittest.TestCase):
    def test_a_resumed_watch_reads_only_the_values_of_its_keys(self):
        with Cluster("resumed-watch", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            for number in range(100):
                member.client.put(b"mine/%d" % number, b"small")
                member.client.put(b"other/%d" % number, LARGE)
            self.assertEqual(member.terminate(), 0)
            cluster.start_and_wait()
            api = Api(member.endpoint)
            self.addCleanup(api.close)
            before = bytes_read(member)

            stream = api.stream("etcdserverpb.Watch/Watch")
            stream.send(create_request={"key": b"mine/", "range_end": b"mine0",
                                        "start_revision": 1})
            keys = []
            while len(keys) < 100:
                keys += [event.kv.key for event in stream.read(30).events]

            self.assertEqual(keys, [b"mine/%d" % number for number in range(100)])
            self.assertLess(bytes_read(member) - before, 20 * len(LARGE))

    def check_quota(self, name, ending):
        with Cluster(name, size=1) as cluster:
            member = cluster.members[0]
            limit, shim = (os.path.join(cluster.folder, file) for file in ("limit", "shim.so"))
            subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", '-DLIMIT="%s"' % limit, "-o", shim,
                            "-"], input=SHIM, text=True, check=True)
            member.variables["LD_PRELOAD"] = shim
            cluster.start_and_wait()
            stored = [b"first"]
            member.client.put(stored[0], LARGE)
            os.symlink(ending, limit)

            def write_meets_the_quota():
                key = b"key%d" % len(stored)
                try:
                    member.client.put(key, LARGE)
                    stored.append(key)
                except Failed as error:
                    self.assertIn("the disk is full", error.text)
                return os.path.exists(limit + ".met")

            eventually("a write exceeds the quota", write_meets_the_quota, 60)
            with self.assertRaises(subprocess.TimeoutExpired, msg=member.log_tail()):
                member.process.wait(WRITTEN_SECONDS)
            self.assertEqual(member.client.get(stored[-1]).value, LARGE)
            os.unlink(limit)
            cluster.wait_writable(member)
            self.assertEqual(member.terminate(), 0)
            cluster.start_and_wait()
            self.assertEqual([key for key in stored if member.client.get(key).value != LARGE], [])

    def test_a_disk_quota_on_the_wal_is_a_full_disk(self):
        self.check_quota("quota-wal", ".db-wal")

    def test_a_disk_quota_in_a_checkpoint_is_a_full_disk(self):
        self.check_quota("quota-checkpoint", ".db")


if __name__ == "__main__":
    report.main()
