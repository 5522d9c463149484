"""The code that the Python tests share. Start with cluster.py, managed.py and cli.py.

Imports are absolute, as in `from tests.harness.cluster import Cluster`. tests/tools/layers rejects
changes of the import path, and imports of test modules.
"""

import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
