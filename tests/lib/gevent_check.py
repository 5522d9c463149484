#!/usr/bin/env tests/tools/python
"""The Python package under gevent (Debian: python3-gevent). Only make interop runs this."""

import importlib.util
import unittest

from tests.harness import report
from tests.lib.python_api import OneMember

PATCH = "import signal; signal.alarm(60); from gevent import monkey; monkey.patch_all()\n"


@unittest.skipUnless(importlib.util.find_spec("gevent"), "gevent is not installed")
class Gevent(OneMember):
    def test_the_first_call_names_the_remedy(self):
        ended = self.run_program(PATCH + """if True:
            import kvd
            try:
                kvd.Client(**LOGIN).get("key")
            except kvd.Error as error:
                print(error)
        """)
        self.assertIn("init_gevent()", ended.stdout)

    def test_with_the_remedy_a_lock_outlives_its_ttl(self):
        self.run_program(PATCH + """if True:
            import grpc.experimental.gevent
            grpc.experimental.gevent.init_gevent()
            import kvd
            with kvd.Client(**LOGIN) as client, client.lock("job", ttl=6) as lock:
                assert not lock.lost.wait(7)
                lock.put("key", "")
        """)


if __name__ == "__main__":
    report.main()
