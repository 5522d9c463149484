"""Runs Debian's etcdctl and etcd, and makes what they print comparable between servers."""

import os
import re
import subprocess

from tests.harness import cluster
from tests.harness.process import Running

LIMIT_SECONDS = 30
NEWEST = os.environ.get("ETCD") == "newest"  # of its makers, not Debian's

# %16x: spaces and digits that fill exactly 16 columns.
PADDED_ID = "(?:%s)" % "|".join(" {%d}[0-9a-f]{%d}" % (n, 16 - n) for n in range(16))

# What may differ between two right answers: identities, terms, sizes, times, addresses.
DIFFERENCES = (
    (r'"(cluster_id|member_id|memberID|raft_term|ID|id|lease)":\d+', r'"\1":N'),
    (r'"(cluster_id|member_id|ID)":"[0-9a-f]{1,16}"', r'"\1":"ID"'),
    (r'"(ClusterID|MemberID|RaftTerm|ID)" : \d+', r'"\1" : N'),
    (r'"(Lease)" : [1-9]\d*', r'"\1" : N'),
    (r"memberID:\d+", "memberID:N"),
    (r"(?m)^Member %s (\w+ \w+ cluster) %s$" % (PADDED_ID, PADDED_ID),
     r"Member PADDED_ID \1 PADDED_ID"),
    (r"(?m)^[0-9a-f]{1,16}(?=, (un)?started, )", "ID"),
    (r"(?m)^(\| +)[0-9a-f]{1,16}(?= +\|)", r"\1ID"),
    (r"(?<=^Leadership transferred from )[0-9a-f]{1,16} to [0-9a-f]{1,16}$", "ID to ID"),
    (r"\b[0-9a-f]{12,16}\b", "ID"),  # lease IDs: zero-padded, or at the end of a lock's key
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"took = \S+", "took = TIME"),
    (r'"ts":"[^"]*"', '"ts":"TIME"'),
    (r"remaining\(\d+s\)", "remaining(TIME)"),
    (r'"ttl":\d+', '"ttl":N'),
    (r"retrying of unary invoker failed.*", "RETRY"),
)


class Answer:
    def __init__(self, ended):
        self.code = ended.returncode
        self.out = ended.stdout
        self.err = ended.stderr

    def comparable(self):
        return self.code, plain(self.out), plain(self.err)


def plain(output):
    """What etcdctl printed, with all that may differ between two right answers named alike."""
    text = output.decode("utf-8", "replace")
    for pattern, instead in DIFFERENCES:
        text = re.sub(pattern, instead, text)
    return re.sub(r"^[+|].*$", narrow, text, flags=re.MULTILINE)


def narrow(line):
    """A table line without its padding, since a column is as wide as its longest ID or port."""
    return re.sub(r"(?<=\+)-+(?=\+)|(?<=\|) +| +(?=\|)", lambda run: run[0][0], line.group())


def command_line(endpoints, arguments):
    return ["etcdctl", "--endpoints=" + endpoints] + list(arguments)


def etcdctl_environment():
    return dict(cluster.environment(), ETCDCTL_API="3")


def start(endpoints, arguments):
    """An etcdctl in the background. Use it in a with statement."""
    return Running(command_line(endpoints, arguments), env=etcdctl_environment())


def run(endpoints, arguments, stdin=b""):
    """etcdctl with a list of arguments against host:port,host:port ..."""
    return Answer(subprocess.run(command_line(endpoints, arguments), input=stdin,
                                 capture_output=True, env=etcdctl_environment(),
                                 timeout=LIMIT_SECONDS, check=False))
