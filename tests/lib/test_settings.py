#!/usr/bin/env tests/tools/python
"""Typed settings in Python, kvd.aio, Go and Java, side by side, with a login that may read only
their key. SEED chooses the random writes."""

import asyncio
import base64
import contextlib
import json
import os
import random
import signal
import time
import unittest
from typing import Iterator

from tests.harness import kvctl, report
from tests.harness.app_cluster import login_files
from tests.harness.cluster import Cluster
from tests.harness.local_console import LocalConsole
from tests.lib.settings_case import KEY, SettingsCase
import kvd

STAGE = 2
NEEDS = ["servers"]

LONG = bool(os.environ.get("LONG"))
MARK = b"\xef\xbb\xbf"


class Settings(SettingsCase):
    @contextlib.contextmanager
    def disconnected(self) -> Iterator[None]:
        for app in self.apps:
            app.signal(signal.SIGSTOP)
        self.member.kill()
        self.cluster.start_and_wait()
        yield
        for app in self.apps:
            app.signal(signal.SIGCONT)

    def test_the_application_has_the_last_valid_document(self) -> None:
        self.start_cluster()
        revision = self.put(1)
        self.restart(cached=False)
        self.expect("1 1 ok")
        time.sleep(7)  # a cluster without writes must not count as silent, which takes 5 seconds
        self.expect("1 1 ok")
        with LocalConsole(self.member.environment, "--edit") as console:
            console.call("kvctl/edit", {
                "action": "PUT", "key": base64.b64encode(KEY.encode()).decode(),
                "value": base64.b64encode(b'{"port": 2}').decode(), "mod_revision": revision})
        self.expect("2 2 ok")
        choice, port, store = random.Random(os.environ.get("SEED", "1")), 2, self.member.client
        faults = [lambda: self.put("x"), lambda: self.put(-1), lambda: store.put(KEY.encode(), b""),
                  lambda: store.delete(KEY.encode()), lambda: store.put(KEY.encode(), b"\xff{")]
        for _ in range(200 if LONG else 20):
            for _ in range(choice.randint(1, 8)):
                if valid := choice.random() < 0.4:
                    self.put(port := choice.choice([port, choice.randint(1, 900)]))
                else:
                    choice.choice(faults)()
            self.expect(f"{port} {port} {'ok' if valid else 'invalid'}")
        for port in range(901, 909):  # more than a Python watch buffers
            self.put(port, padding="x" * 1_000_000)
        self.expect("908 908 ok", logged=KEY)
        self.put(999)
        self.expect("999 999 failed .*closed")

    def test_a_byte_order_mark_is_dropped_only_for_a_parser_that_rejects_it(self) -> None:
        self.start_cluster()
        self.member.client.put(KEY.encode(), MARK + b'{"port": 1}\r\n')
        self.restart()
        self.expect("1 1 ok")
        for document, state in ((b'{"port": 77}', "78 78 ok"), (b"{", "78 78 invalid"),
                                (b'{"port": 2}', "2 2 ok"), (b"", "2 2 invalid .*empty")):
            self.member.client.put(KEY.encode(), MARK + document)
            self.expect(state)
        for cache in self.caches:
            self.assertTrue(cache.read_bytes().endswith(b"\n" + MARK + b'{"port": 2}'))
        self.restart()
        self.expect("2 2 invalid")

    def test_the_cache_covers_a_bad_document_and_an_outage_but_no_denial(self) -> None:
        self.start_cluster()
        self.put(1)
        self.restart()
        self.expect("1 1 ok")
        self.put(2)
        self.put("x")
        self.expect("2 2 invalid")
        self.assertEqual({cache.stat().st_mode & 0o777 for cache in self.caches}, {0o600})
        self.restart()
        self.expect("2 2 invalid")
        self.member.kill()
        self.expect("2 2 failed")
        self.restart(outage=True)
        self.expect("2 2 failed", logged="out of date")
        self.cluster.start_and_wait()
        self.put(3)
        self.expect("3 3 ok")

        self.cluster.kvctl("role", "revoke-permission", "app", KEY)
        self.put(4)
        self.expect("3 3 failed .*permission denied")
        self.grant(KEY)
        self.expect("4 4 ok")
        self.cluster.kvctl("role", "revoke-permission", "app", KEY)
        self.restart()
        self.expect("refused failed .*permission denied")
        self.grant(KEY)
        self.cluster.kvctl("cert", "revoke", "app")
        self.restart()
        self.expect("refused failed .*revoked")

    def test_an_unsuitable_cache_is_not_used(self) -> None:
        self.start_cluster()
        self.put(1)
        self.restart()
        self.expect("1 1 ok")
        self.grant(KEY[:-1])
        self.restart(KEY[:-1])
        self.expect("refused invalid .*missing")
        for cache in self.caches:
            cache.write_bytes(cache.read_bytes()[:-1])
        self.put("x")
        self.restart()
        self.expect("refused invalid")
        for cache in self.caches:
            cache.write_bytes(b"the user's own file")
        self.put(2)
        self.restart()
        self.expect("2 2 ok", logged="it has other content")
        self.stop()  # or else a repeated write could replace the pipe
        for cache in self.caches:
            self.assertEqual(cache.read_bytes(), b"the user's own file")
            cache.unlink()
            os.mkfifo(cache)
        self.restart()
        self.expect("2 2 ok", logged="cannot write the cache")
        self.assertTrue(all(cache.is_fifo() for cache in self.caches))

    def test_they_continue_after_a_disconnection_a_compaction_and_a_restore(self) -> None:
        self.start_cluster()
        self.put(1)
        backup = self.cluster.folder + "/backup"
        self.cluster.kvctl("snapshot", "save", backup)
        self.restart()
        self.expect("1 1 ok")
        with self.disconnected():  # both changes then arrive in one response
            self.put(2)
            self.put("x")
        self.expect("2 2 invalid")
        with self.disconnected():
            self.put(3)
            self.cluster.kvctl("compaction", str(self.put(4)))
        self.expect("4 4 ok")
        self.cluster.restore(backup)
        self.expect("1 1 ok")

    @unittest.skipUnless(LONG, "for make soak")
    def test_they_leave_an_isolated_member(self) -> None:
        self.start_cluster(3)
        self.put(1)
        self.restart()
        self.expect("1 1 ok")
        for number, victim in enumerate(self.cluster.members):
            victim.isolate()
            self.member = self.cluster.members[number - 1]
            self.cluster.wait_writable(self.member)
            self.put(number + 2)
            self.expect(f"{number + 2} {number + 2} ok")
            victim.relay.cut = False
            self.cluster.wait_ready()

    def test_python_omits_the_input_from_validation_errors_and_ends_with_its_client(self) -> None:
        class ValidationError(ValueError):
            def errors(self) -> list[dict[str, object]]:
                return [{"loc": ("db", 0), "msg": "too short", "input": "secret"}]

        def reject(document: bytes) -> None:
            raise ValidationError("secret")

        self.start_cluster()
        self.put(1)
        with kvd.Client(self.member.endpoint, **login_files(self.cluster)) as client:
            self.assertRaisesRegex(kvd.InvalidSettings, f"^{KEY}: db.0: too short$",
                                   client.settings, KEY, reject)
            self.assertRaises(TypeError, client.settings, KEY, asyncio.sleep)
            settings = client.settings(KEY, json.loads)
            self.assertEqual(settings.next(0), {"port": 1})
            self.assertRaises(TimeoutError, settings.next, 0)
        self.assertRaisesRegex(kvd.Unavailable, "closed", settings.next)
        self.assertEqual(settings.current, {"port": 1})
        self.assertIn("closed", str(settings.error))

    def test_python_does_not_mistake_a_retried_password_for_an_outage(self) -> None:
        """Manual setup: the client has no certificate."""
        cluster = self.enterContext(Cluster("settings-password", size=1)).start_and_wait()
        for command in (f"put {KEY} 1", "user add root:old", "role add root",
                        "user grant-role root root", "auth enable"):
            kvctl.must(cluster.members, *command.split())
        cache, password = cluster.folder + "/cache", "old"
        with kvd.Client(cluster.members[0].endpoint, user="root",
                        password=lambda: password) as client:
            client.settings(KEY, int, cache=cache).close()
            password, client._core._cluster.login.token = "wrong", None
            self.assertRaisesRegex(kvd.Rejected, "authentication failed",
                                   client.settings, KEY, int, cache=cache)


if __name__ == "__main__":
    report.main()
