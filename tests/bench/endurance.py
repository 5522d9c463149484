"""Sustained full load: compaction must remove old versions as fast as new ones are written."""

import threading

from tests.bench import measure
from tests.bench.measure import Load

POLL_SECONDS = 2
VALUE_BYTES = 1000


class Watch:
    """Tracks the peak metric values across all members while the load runs."""

    def __init__(self, members):
        self.members = members
        self.used = 0
        self.versions = 0
        self.full = 0
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.ended.wait(POLL_SECONDS):
            for page in measure.turns(self.members):
                self.used = max(self.used, page["etcd_mvcc_db_total_size_in_use_in_bytes"]
                                / page["etcd_server_quota_backend_bytes"])
                self.versions = max(self.versions, page["kvd_index_versions"])
                self.full += page["kvd_quota_exceeded"]

    def end(self):
        self.ended.set()
        self.thread.join()


def full_load(_, members, arguments):
    seconds = arguments.full_seconds
    before = measure.turns(members)
    load = Load(members, "put", [
        "--connections", "64", "--keys", str(arguments.keys), "--value-size", str(VALUE_BYTES),
        "--seconds", str(seconds), "--warm-up", "0"])
    load.limit += seconds
    watch = Watch(members)
    pauses = measure.Pauses()
    result = load.result()
    paused = pauses.end()
    watch.end()
    after = measure.turns(members)
    if watch.full:
        print("the quota was exceeded")
        result["errors"] += 1
    turns = sum(new["kvd_turns_total"] - old["kvd_turns_total"] for old, new in zip(before, after))
    long = sum(new["kvd_long_turns_total"] - old["kvd_long_turns_total"]
               for old, new in zip(before, after))
    result["figures"] = {
        "minutes": seconds / 60,
        "million puts": result["done"] / 1e6,
        "million versions kept, most": watch.versions / 1e6,
        "of the quota used, most, %": 100 * watch.used,
        "longest turn, ms": measure.longest_turn(before, after),
        **paused,
        "turns over 10 ms, in a million": 1e6 * long / max(turns, 1),
    }
    return result
