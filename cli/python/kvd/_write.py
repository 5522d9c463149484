"""Applies a write at most once, by the retry rules of docs/idempotency.md."""

import uuid

from ._attempt import Attempt
from ._channel import Metadata
from ._cluster import Cluster
from ._errors import LockLost, Rejected, ReplyLost, Unavailable, UnknownOutcome
from ._failure import Code, Failure, Kind
from ._wire import Message


class _Write:
    """The attempts of one write."""

    def __init__(self, cluster: Cluster, method: str, request: bytes, metadata: Metadata) -> None:
        self.cluster = cluster
        self.method = method
        self.request = request
        self.metadata = metadata
        self.request_id = ""
        self.in_doubt = False  # an attempt may have been applied

    async def send(self, attempt: Attempt) -> Message:
        if self.in_doubt:  # the member must confirm its support again
            await attempt.greet(attempt.began)
        base = attempt.member.request_id
        if not self.in_doubt:
            self.request_id = base and f"{base}.{uuid.uuid4().hex}"
        elif not base:
            raise Failure(Code.UNAVAILABLE, "the member does not support request IDs",
                          Kind.ELSEWHERE)
        metadata = list(self.metadata)
        if self.request_id:
            metadata.append(("kvd-request-id", self.request_id))
        else:
            attempt.limit = attempt.deadline  # there can be no second attempt
        try:
            return await attempt.call(self.method, self.request, metadata)
        except Failure as failure:
            if failure.kind is Kind.APPLIED:
                raise ReplyLost(failure.message) from None
            if failure.kind is Kind.FENCED and self.metadata:
                raise LockLost(failure.message) from None
            if failure.kind is Kind.INTERRUPTED:
                if not self.request_id:
                    self.cluster.leave(attempt, failure)
                    raise UnknownOutcome(f"{failure}; the cluster does not support request IDs, "
                                         "so the write was not retried") from failure
                self.in_doubt = True
            elif failure.kind is Kind.RESULT:
                self.in_doubt = False
            elif failure.kind is Kind.ID_EXPIRED and not self.in_doubt:
                failure.kind = Kind.ELSEWHERE  # the next attempt gets another ID
            raise


async def write(cluster: Cluster, method: str, request: bytes, metadata: Metadata,
                deadline: float) -> Message:
    """Raises LockLost if the cluster rejects a fence in the metadata."""
    attempts = _Write(cluster, method, request, metadata)
    try:
        return await cluster.retry(attempts.send, deadline)
    except (Rejected, Unavailable) as error:
        if attempts.in_doubt:
            raise UnknownOutcome(f"the write may have been applied: {error}") from None
        raise
