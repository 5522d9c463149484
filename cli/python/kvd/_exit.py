"""Gives up a lease or lock while the interpreter exits, when no other thread can help."""

from ._cluster import CLEANUP_SECONDS, Cluster
from ._failure import Failure
from ._links import Link
from ._wire import Message


def last_call(cluster: Cluster, method: str, request: bytes) -> None:
    """Tries each open connection once, because gRPC can no longer create any. If all fail, the
    lease expires. One that has failed is not tried for the next lock."""
    for link in cluster.links.for_short_calls():
        try:
            return _call(cluster, link, method, request)
        except Failure as failure:
            if not failure.of_member():
                return
            link.retired = True


def _call(cluster: Cluster, link: Link, method: str, request: bytes) -> None:
    def call(method: str, request: bytes, token: str) -> Message:
        metadata = [("hasleader", "true")] + ([("token", token)] if token else [])
        return Message(link.channel().call_now(method, request, CLEANUP_SECONDS, metadata))

    try:
        call(method, request, cluster.login.token or "")
    except Failure as failure:
        login = cluster.login.last_request()
        if not failure.ends_token or not login:
            raise
        token = cluster.login.token = call(*login, "").text(2)
        call(method, request, token)
