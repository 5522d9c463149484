"""Which cluster a cached document is from, and whether it suits the client's cluster.

Both functions may read the login directory, so they block.
"""

import contextlib
import hashlib
import json
from typing import NamedTuple

from ._cluster import Cluster

_TEST_COPY = -1  # as a rank: it neither succeeds a cluster nor has successors


class Source(NamedTuple):
    cluster: int
    origin: int  # 0: the server has no timelines
    rank: int
    login: str  # the hash of the login's tag


def _read_login(cluster: Cluster) -> tuple[int, str]:
    """The cluster ID and the tag that kvctl has stored beside the certificate, if any."""
    if certificate := cluster.tls.certificate_path():
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            state = json.loads((certificate.parent / "renewal.json").read_bytes())
            return int(state["cluster"], 16), str(state["login"])
    return 0, ""


def _hash(tag: str) -> str:
    return hashlib.sha256(tag.encode(errors="replace")).hexdigest()


def of(cluster: Cluster) -> Source:
    """The source of a document that the client has just read."""
    cluster_id, origin, rank, is_test_copy = cluster.members.identity()
    return Source(cluster_id % 2**64, origin % 2**64, _TEST_COPY if is_test_copy else rank,
                  _hash(_read_login(cluster)[1]))


def suits(source: Source, cluster: Cluster) -> bool:
    """Whether the client's cluster is the source or a recovery of it, or may be. A recovery changes
    the ID and keeps the origin, and a cluster that is created again can have the same ID."""
    own = of(cluster)
    if own.origin and source.origin:
        return own.origin == source.origin and (
            own.cluster == source.cluster or 0 <= source.rank <= own.rank)
    if own.cluster:
        return source.cluster in (0, own.cluster)
    # No member has answered. A login outlasts a recovery, and kvctl updates its ID only later.
    cluster_id, tag = _read_login(cluster)
    recovered = cluster.members.recovered_rank(source.origin)
    return (cluster_id in (0, source.cluster) or bool(tag) and own.login == source.login or
            recovered > 0 and 0 <= source.rank <= recovered)
