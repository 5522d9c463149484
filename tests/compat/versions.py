"""Members of several versions, which are probed only over HTTP because authentication may be
enabled, and the member that runs on the sample data directories."""

import os
import subprocess

from tests.chaos.member import state_in
from tests.compat import content, content6
from tests.harness.api import Api
from tests.harness.cluster import Cluster, Member, environment, eventually
from tests.runner.suites import released

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
SAMPLES = os.path.join(TESTS, "compat", "samples")
SAMPLED_URL = "http://127.0.0.1:2380"  # is part of its identity; it listens elsewhere
SAMPLED_OPTIONS = {
    "--initial-cluster": "m1=" + SAMPLED_URL,
    "--initial-advertise-peer-urls": SAMPLED_URL,
    "--initial-cluster-token": "samples",
    "--bcrypt-cost": "4",
}
# Restores from backups.tar.gz: the name of the expected text, the source, and options.
RESTORES = (
    ("restored-backup", "backup.db", ()),
    ("restored-archive", "archive", ()),
    ("restored-revision", "archive", ("--to-revision", "40")),
)
FIRST_RELEASE = "fa6a5a9"  # had no backups, membership changes or alarms
BEFORE_VERSION_6 = (FIRST_RELEASE, "58644ef4")  # these had no kvctl dump either
BEFORE_VERSION_7 = (*BEFORE_VERSION_6, "643fac5d")
BEFORE_VERSION_8 = (*BEFORE_VERSION_7, "d1731806")  # these had no kvd init either
BEFORE_VERSION_10 = (*BEFORE_VERSION_8, "4ace5aba", "93147cc2")
# Restores use the default of 58644ef4, because later defaults depend on the clock.
FIXED_BUMP = ("--bump-revision", "100000000000")


def sampled():
    """The released versions, and one whose samples were recorded for its release."""
    return {*released(), *os.listdir(SAMPLES)}


def released_tree():
    """The tree that RELEASED names. pytest imports tests without that variable."""
    return os.environ.get("RELEASED", "RELEASED-is-not-set")


def released_server():
    """The kvd of that tree."""
    server = os.path.join(released_tree(), "build", "kvd")
    if "RELEASED" in os.environ and not os.path.exists(server):
        raise SystemExit("%s is missing. tests/compat/build compiles it from the git history: use "
                         "a full git clone, or run git fetch --unshallow." % server)
    return server


def pack(directory, path):
    """Returns the archive, PATH.tar.gz. Preallocated zeros are stored as holes."""
    subprocess.run(["cp", "-a", "--sparse=always", directory, path], check=True)
    subprocess.run(["tar", "--sparse", "--sort=name", "--owner=0", "--group=0",
                    "--numeric-owner", "-czf", path + ".tar.gz", "-C", path, "."], check=True)
    return path + ".tar.gz"


def describe(commit, endpoint):
    """What clients see of the samples of a release."""
    return content.describe(endpoint) + (
        content6.describe(endpoint) if commit not in BEFORE_VERSION_6 else "")


def load_dump(kvctl, dump, endpoint):
    """Loads the file into an empty cluster, and returns its keys and values as text."""
    subprocess.run([kvctl, "--endpoints", endpoint, "load", dump, "--leased-keys", "permanent"],
                   capture_output=True, env=environment(), timeout=60, check=True)
    with Api(endpoint) as api:
        found = api.call("etcdserverpb.KV/Range", key=b"\0", range_end=b"\0").kvs
    return "".join("%r %r\n" % (one.key, one.value) for one in found)


class VersionedMember(Member):
    def state(self):
        return state_in(self.data_dir)

    def metric_values(self, name):
        return [float(line.split()[1]) for line in self.page("/metrics").splitlines()
                if line.startswith(name + " ")]

    def is_ready(self):
        assert self.running(), "%s ended: %s" % (self.name, self.log_tail())
        try:
            return self.page("/readyz").startswith("ok")
        except OSError:
            return False


class VersionedCluster(Cluster):
    member_type = VersionedMember

    def wait_ready(self, *members, **_):
        for member in members or self.members:
            eventually("%s is ready" % member.name, member.is_ready)


class SampledCluster(VersionedCluster):
    def __init__(self, test_name, server):
        super().__init__(test_name, size=1, options=SAMPLED_OPTIONS, server=server)

    def unpack(self, path):
        os.makedirs(self.members[0].data_dir, 0o700)
        subprocess.run(["tar", "-C", self.members[0].data_dir, "-xzf", path], check=True)

    def restore(self, kvctl, source, *options):
        """Creates the member's data directory from a backup file or a backup directory."""
        subprocess.run(
            [kvctl, "snapshot", "restore", source, "--data-dir", self.members[0].data_dir,
             "--name", "m1", "--initial-cluster", "m1=" + SAMPLED_URL,
             "--initial-advertise-peer-urls", SAMPLED_URL, *options],
            stdout=subprocess.DEVNULL, env=environment(), timeout=60, check=True)
