#!/usr/bin/env tests/tools/python
"""No request stops a member: calls every RPC with boundary values, against the sanitizer build.

A round starts a cluster, and makes the valid calls of boundary_setups.py. It then sends batches of
random calls. After each batch, kvctl and the HTTP pages show the state, the members restart, and
they must accept a write. The round ends with a restore from the backups, which must have that
write. The machine's speed decides only how many batches and rounds follow the first.

SEED repeats the choices, but not the order of concurrent calls. DURATION is the time in seconds
for all tests together. The file `calls` in a failed round's directory lists its last calls.
"""

import collections
import concurrent.futures
import contextlib
import hashlib
import os
import random
import re
import time
import unittest
from typing import Any

from tests.harness import api, exits, report
from tests.harness.boundary_calls import PATIENCE_SECONDS, Call, Connection
from tests.harness.boundary_setups import (AUTH, CLUSTER, HISTORY, KV, LEASE, MAINTENANCE,
                                           READ_WRITE, SHARING, TRUST, Adoptable, Managed,
                                           Passwords, Setup)
from tests.harness.boundary_values import (LEASES, Values, boundary_bytes, from_protobuf, to_json,
                                           unused_urls)
from tests.harness.cluster import ROOT, eventually
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers", "build/san/kvd"]

SERVER = os.environ.get("SERVER", os.path.join(ROOT, "build/san/kvd"))
LONG = bool(os.environ.get("LONG"))
SEED = int(os.environ.get("SEED", int(time.time()) if LONG else 1))
DURATION = float(os.environ.get("DURATION", 1200 if LONG else 60))
SETUPS = (Passwords, Managed, Adoptable)
BATCHES_MAX, BATCH_CALLS, REPAIR_EVERY, IN_FLIGHT = 4, 800, 100, 48

WEIGHTS = {"Put": 12, "Txn": 10, "Acquire": 8, "Range": 4, "Watch": 4, "LeaseGrant": 4, "Enroll": 3,
           "Invite": 2, "Release": 2, "ForceRelease": 2, "Campaign": 2, "Changes": 2,
           "Compact": 0.4, "Alarm": 0.3, "AdvanceRevision": 0.2, "Replay": 0.2, "Defragment": 0.1,
           "Snapshot": 0.1, "Rotate": 0.2, "AuthDisable": 0.05}
WAITING = ("/Lock", "/Campaign", "/Acquire", "/Observe", "/Watch", "/Top", "/Replay")
OPTIONS = ({"--io-threads": "2", "--io-inline=false": None}, {"--read-cache-bytes": "0"},
           {"--max-request-bytes": "10MiB", "--max-txn-ops": "65536"},
           {"--max-response-bytes": "20MiB"}, {"--log-level": "debug"},
           {"--log-format": "console", "--warning-unary-request-duration": "1ms"},
           {"--snapshot-count": "20", "--snapshot-catchup-entries": "5"})
PAGES = ("/metrics", "/health", "/readyz", "/livez", "/version", "/ui/")
# A word in capitals stands for a value of that kind.
COMMANDS = ("status", "doctor", "why NAME", "why KEY", "blame KEY", "log KEY", "du", "lock list",
            "log / --prefix --limit 50", "lock show NAME", "lease list", "member list",
            "alarm list", "quota list", "user get USER --detail", "role get ROLE", "cert list",
            "get / --prefix --limit 50", "ls / --depth 99", "dump /app/ --format yaml", "grep a /",
            "top --duration 10ms", "auth check USER get KEY", "undo REVISION --dry-run")
MARKER = b"marker"


class Round:
    def __init__(self, setup: Setup, rng: random.Random) -> None:
        self.setup, self.rng = setup, rng
        self.recent: collections.deque[Call] = collections.deque(maxlen=4 * IN_FLIGHT)
        self.errors: collections.Counter[bool] = collections.Counter()
        self.user_token = self.request_id = ""
        voters = [member.ID for member in setup.ok(CLUSTER + "MemberList").members]
        self.values = Values(rng, voters, [key.public for key in setup.keys])
        real_urls = {member.peer_url.encode() for member in setup.cluster.members}
        for method, message in setup.valid:
            if not any(value in voters or value in real_urls for _, value in message
                       if not isinstance(value, list)):
                self.values.examples[method].append(message)

    def repair(self) -> None:
        """Undoes what would make most calls fail. Calls that are in flight can interfere."""
        setup = self.setup
        setup.log_in()
        for reply in setup.call(MAINTENANCE + "Alarm").replies:
            for alarm in reply.alarms:
                setup.call(MAINTENANCE + "Alarm", action="DEACTIVATE", memberID=alarm.memberID,
                           alarm=alarm.alarm)
        setup.call(AUTH + "UserGrantRole", user="root", role="root")
        setup.call(AUTH + "AuthEnable")
        setup.log_in()
        setup.call(AUTH + "UserAdd", name="u", password="pw")
        setup.call(AUTH + "RoleAdd", name="r")
        setup.call(AUTH + "RoleGrantPermission", name="r", perm=READ_WRITE)
        setup.call(AUTH + "UserGrantRole", user="u", role="r")
        for lease in LEASES:
            setup.call(LEASE + "LeaseGrant", ID=lease, TTL=600)
        for reply in setup.call(AUTH + "Authenticate", name="u", password="pw").replies:
            self.user_token = reply.token
        for reply in setup.call(HISTORY + "NewRequestID").replies:
            self.request_id = reply.id
        for user in ("u", ""):
            secret = self.rng.randbytes(32)
            setup.call(TRUST + "Invite", id=hashlib.sha256(secret).digest(), user=user)
            self.values.learned["secret"].append(secret)

    def draw(self, method: str) -> Call:
        rng = self.rng
        count = rng.choice([1, 2, 8]) if api.methods[method].streams[0] else 1
        token = rng.choice([self.setup.root_token] * 3 + [self.user_token])
        is_impatient = method.endswith(WAITING) or rng.random() < 0.02
        messages = [self.values.request(method) for _ in range(count)]
        named = {field.name: value for field, value in messages[0]}
        # A user enrolls its own key, and a member another one.
        keys = [key for key in self.setup.keys
                if (key.public == named.get("user_key")) != ("join" in named)]
        return Call(method, messages,
                    self.values.metadata(self.request_id) + ([("token", token)] if token else []),
                    rng.choice([0.001, 0.05, 0.3, 1]) if is_impatient else PATIENCE_SECONDS,
                    rng.choices(["grpc", "json", "pipeline"], [7, 2, 1])[0],
                    rng.choice(keys or self.setup.keys), rng.choice([None, 1, 3]))

    def finish(self, call: Call, future: Any) -> None:
        outcome = future.result()
        self.errors[bool(outcome.error)] += 1
        if not outcome.error and call.method.rpartition("/")[2] not in ("Range", "Changes"):
            self.values.learn(call.messages[0])
        for reply in outcome.replies:
            self.values.learn(from_protobuf(reply))

    def send_batch(self) -> None:
        rng, methods = self.rng, sorted(api.methods)
        weights = [WEIGHTS.get(method.rpartition("/")[2], 1) for method in methods]
        batch = methods + rng.choices(methods, weights, k=BATCH_CALLS - len(methods))
        rng.shuffle(batch)
        pending: collections.deque[tuple[Call, Any]] = collections.deque()
        with contextlib.ExitStack() as stack:
            threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(IN_FLIGHT // 3))
            connections = [stack.enter_context(Connection(member, self.setup.tls_files()))
                           for member in self.setup.cluster.members]
            for number, method in enumerate(batch):
                exits.check_all()
                if number % REPAIR_EVERY == 0:
                    self.repair()
                call = self.draw(method)
                self.recent.append(call)
                pending.append((call, threads.submit(rng.choice(connections).send, call)))
                if len(pending) > IN_FLIGHT:
                    self.finish(*pending.popleft())
            while pending:
                self.finish(*pending.popleft())

    def show_state(self) -> None:
        rng = self.rng
        for page in PAGES:
            query = "".join("%%%02x" % byte for byte in boundary_bytes(rng, 0)[:600])
            for suffix in ("", "?verbose", rng.choice(["?exclude=", "/"]) + query):
                self.setup.connection.http(page + suffix, None, [])
        for command in rng.sample(COMMANDS, 8):
            words = [self.values.known(word.lower()) if word.isupper() else word
                     for word in command.split()]
            result = self.setup.kvctl(
                *(word.replace(b"\0", b"")[:100_000] if isinstance(word, bytes) else str(word)
                  for word in words), "-w", rng.choice(["simple", "table", "json"]))
            assert result.returncode >= 0, f"kvctl {command}: {result.stderr[-1000:]!r}"

    def restart(self) -> None:
        for member in self.setup.cluster.members:
            if self.rng.random() < 0.5:
                member.kill()
            else:
                assert member.terminate(PATIENCE_SECONDS) == 0, member.log_tail(40)
        self.setup.cluster.start()
        self.setup.wait_ready()

    def write_marker(self, value: bytes) -> None:
        def write() -> bool:
            self.repair()
            for reply in self.setup.call(SHARING + "ListQuotas").replies:
                for quota in reply.quotas:
                    self.setup.call(SHARING + "DeleteQuota", prefix=quota.prefix)
            return self.setup.ok(KV + "Put", key=MARKER, value=value) is not None

        eventually("the cluster accepts a write", write, PATIENCE_SECONDS, 0.2)

    def restore(self, marker: bytes) -> None:
        for member in reversed(self.setup.cluster.members):
            assert member.terminate(PATIENCE_SECONDS) == 0, member.log_tail(40)
        name = os.path.basename(self.setup.cluster.folder) + "-restored"
        with ManagedCluster(name, 1, server=SERVER) as restored:
            restored.members[0].timeout = f"{PATIENCE_SECONDS}s"
            restored.restore(self.setup.backup_dir)
            found = restored.kvctl("get", MARKER.decode(), "--print-value-only").stdout
            assert found.strip() == marker.decode(), f"the restored marker is {found!r}"

    def play(self, deadline: float) -> None:
        for number in range(BATCHES_MAX):
            marker = b"batch-%d" % number
            with self.setup.connected():
                self.send_batch()
                self.show_state()
            self.restart()
            with self.setup.connected():
                self.write_marker(marker)
            if time.monotonic() > deadline:
                break
        self.restore(marker)

    def save_recent_calls(self) -> None:
        with open(os.path.join(self.setup.cluster.folder, "calls"), "w", encoding="ascii") as file:
            for call in self.recent:
                line = ascii([call.method, call.transport, call.metadata,
                              *map(to_json, call.messages)])
                print(re.sub(r"(.{1,12}?)\1{40,}", lambda run: f"<{run[1]} * "
                             f"{len(run[0]) // len(run[1])}>", line), file=file)


class Boundaries(unittest.TestCase):
    def play_round(self, kind: Any, seed: int, deadline: float) -> None:
        rng = random.Random(f"{kind.__name__} {seed}")
        options: dict[str, Any] = {"--bcrypt-cost": "4"}
        for group in OPTIONS:
            options.update(group if rng.random() < 0.3 else {})
        setup = kind("boundaries-" + kind.__name__.lower(), options, SERVER)
        print(f"SEED={seed}", end=" ", flush=True)
        with setup.cluster:
            setup.start()
            with setup.connected():
                setup.run_script()
                game = Round(setup, rng)
            self.assertEqual(set(api.methods) - {method for method, _ in setup.valid},
                             kind.not_called)
            try:
                game.play(deadline)
            except BaseException:
                game.save_recent_calls()
                raise
        print(f"({game.errors.total()} calls, {game.errors[False]} accepted)", end=" ", flush=True)

    def play(self, kind: Any) -> None:
        deadline, seed = time.monotonic() + DURATION / len(SETUPS), SEED
        while seed == SEED or time.monotonic() < deadline:
            self.play_round(kind, seed, deadline)
            seed += 1

    def test_two_members_with_passwords(self) -> None:
        self.play(Passwords)

    def test_a_managed_member(self) -> None:
        self.play(Managed)

    def test_a_member_that_can_be_adopted(self) -> None:
        self.play(Adoptable)

    def test_every_rpc_must_succeed_in_some_setup(self) -> None:
        self.assertEqual(set.intersection(*(kind.not_called for kind in SETUPS)), set())

    def test_every_url_names_a_reserved_port(self) -> None:
        values = Values(random.Random(SEED), [1], [b"key"])
        methods = (CLUSTER + "MemberAdd", CLUSTER + "MemberUpdate", "kvd.v1.Discovery/Ask",
                   "kvd.v1.Trust/Enroll")
        urls = set()
        for method in methods * 200:
            request = to_json(values.request(method))
            single = request.get("join", request).get("peer_url")
            urls.update(request.get("peerURLs", [single] if single is not None else []))

        self.assertEqual({url.rstrip("/").encode() for url in urls}, set(unused_urls()))


if __name__ == "__main__":
    report.main()
