"""A gRPC channel as the event loop sees it. This is all that the two clients do differently.

The asyncio client uses grpc.aio. The blocking client and the renewal thread do not, although they
run event loops: grpc.aio logs errors when two loops of a process use it, and hangs after a fork.
"""

import abc
import asyncio
import queue
import threading
from typing import Any, Callable, Optional, Sequence

import grpc
import grpc.aio

from . import _fork
from ._failure import Code, Failure
from ._tasks import in_thread, now, post, settle, settled

Metadata = Sequence[tuple[str, str]]
Options = Sequence[tuple[str, int | str]]
Receiver = Callable[[bytes | Failure], None]

_READ_AHEAD = 32  # responses that a thread may pass to a busy event loop
_CLOSE_SECONDS = 2.0  # after which a channel finishes closing in the background


class Stream(abc.ABC):
    """A bidirectional call. Its receiver gets each response, and last a Failure."""

    @abc.abstractmethod
    def send(self, request: bytes) -> None:
        ...

    @abc.abstractmethod
    def cancel(self) -> None:
        ...


class Channel(abc.ABC):
    library: Any

    def __init__(self, target: str, credentials: Optional[grpc.ChannelCredentials],
                 options: Options) -> None:
        self._loop = asyncio.get_running_loop()
        self.connecting = True  # until a call has a response or has failed
        with _fork.active():
            self._channel = self.library.secure_channel(target, credentials, options) \
                if credentials else self.library.insecure_channel(target, options)

    def call(self, method: str, request: bytes, timeout: Optional[float],
             metadata: Metadata) -> "asyncio.Future[bytes]":
        """The future fails with Failure. Canceling or failing it cancels the call."""
        def end(_: object) -> None:
            if future.cancelled() or future.exception():
                call.cancel()
            if not future.cancelled():
                self._heard()

        future: asyncio.Future[bytes] = self._loop.create_future()
        call = self._start(self._channel.unary_unary(method), future, request,
                           timeout=timeout, metadata=tuple(metadata))
        future.add_done_callback(end)
        return future

    def stream(self, method: str, metadata: Metadata, receive: Receiver) -> Stream:
        def deliver(response: bytes | Failure) -> None:
            if not isinstance(response, Failure) or response.code != Code.CANCELLED:
                self._heard()
            receive(response)

        return self._open(self._channel.stream_stream(method), metadata, deliver)

    def is_handshaking(self) -> bool:
        return self._is_in(grpc.ChannelConnectivity.CONNECTING)

    def is_ready(self) -> bool:
        return self._is_in(grpc.ChannelConnectivity.READY)

    def _is_in(self, state: grpc.ChannelConnectivity) -> bool:
        """The public way for a blocking channel is a subscription, which starts a thread."""
        return bool(self._channel._channel.check_connectivity_state(False) == state.value[0])

    def _heard(self) -> None:
        self.connecting = False

    def call_now(self, method: str, request: bytes, timeout: float, metadata: Metadata) -> bytes:
        """Blocks, and needs neither the loop nor a thread. Not for grpc.aio."""
        try:
            return bytes(self._channel.unary_unary(method)(request, timeout, tuple(metadata)))
        except (grpc.RpcError, ValueError) as error:  # ValueError: the channel was closed
            raise _failure(error) from None

    @abc.abstractmethod
    def _start(self, stub: Any, future: "asyncio.Future[bytes]", request: bytes,
               **options: Any) -> Any:
        """Returns an object that can cancel the call."""

    @abc.abstractmethod
    def _open(self, stub: Any, metadata: Metadata, receive: Receiver) -> Stream:
        ...

    @abc.abstractmethod
    async def close(self) -> None:
        ...


def _detach(error: BaseException) -> None:
    """A call of grpc.aio keeps its connection open until it is freed, even if the channel is
    closed. Its errors are reference cycles, so they must not refer to it."""
    error.__traceback__ = error.__context__ = None


def _failure(error: BaseException) -> Failure:
    _detach(error)
    if isinstance(error, grpc.RpcError):
        return Failure(error.code(), error.details())
    return Failure(Code.CANCELLED, None)


def _ended() -> Failure:
    return Failure(Code.UNAVAILABLE, "the member ended the stream")


class _AioStream(Stream):
    def __init__(self, call: Any, receive: Receiver) -> None:
        self._requests: asyncio.Queue[bytes] = asyncio.Queue()
        self._running = [call, asyncio.create_task(self._write(call)),
                         asyncio.create_task(self._read(call, receive))]

    async def _write(self, call: Any) -> None:
        try:
            while True:
                await call.write(await self._requests.get())
        except Exception as error:  # the reader gets the status
            _detach(error)

    async def _read(self, call: Any, receive: Receiver) -> None:
        try:
            while (response := await call.read()) is not grpc.aio.EOF:
                receive(response)
            receive(_ended())
        except (grpc.RpcError, asyncio.CancelledError) as error:
            receive(_failure(error))

    def send(self, request: bytes) -> None:
        self._requests.put_nowait(request)

    def cancel(self) -> None:
        while self._running:
            self._running.pop(0).cancel()


class AioChannel(Channel):
    library = grpc.aio

    def _start(self, stub: Any, future: "asyncio.Future[bytes]", request: bytes,
               **options: Any) -> Any:
        async def finish() -> None:
            try:
                settle(future, await call)
            except (grpc.RpcError, asyncio.CancelledError) as error:
                settle(future, _failure(error))

        call = stub(request, **options)
        return asyncio.create_task(finish())

    def _open(self, stub: Any, metadata: Metadata, receive: Receiver) -> Stream:
        return _AioStream(stub(metadata=tuple(metadata)), receive)

    async def close(self) -> None:
        await self._channel.close()


class _ThreadStream(Stream):
    def __init__(self, stub: Any, metadata: Metadata, receive: Receiver) -> None:
        self._requests: queue.SimpleQueue[Optional[bytes]] = queue.SimpleQueue()
        _fork.begin(self)
        self._call = stub(iter(self._requests.get, None), metadata=tuple(metadata))
        self._credit = threading.Semaphore(_READ_AHEAD)
        threading.Thread(target=self._read, args=(asyncio.get_running_loop(), receive),
                         name="kvd-stream", daemon=True).start()

    def _read(self, loop: asyncio.AbstractEventLoop, receive: Receiver) -> None:
        def deliver(response: bytes) -> None:
            self._credit.release()
            receive(response)

        try:
            for response in self._call:
                self._credit.acquire()
                post(loop, deliver, response)
            post(loop, receive, _ended())
        except (grpc.RpcError, ValueError) as error:  # ValueError: the channel was closed
            post(loop, receive, _failure(error))
        _fork.end(self)

    def send(self, request: bytes) -> None:
        self._requests.put(request)

    def cancel(self) -> None:
        self._call.cancel()
        self._requests.put(None)


class ThreadChannel(Channel):
    library = grpc

    def _start(self, stub: Any, future: "asyncio.Future[bytes]", request: bytes,
               **options: Any) -> Any:
        def finish(call: Any) -> None:
            _fork.end(future)
            try:
                settle(future, call.result())
            except (grpc.RpcError, grpc.FutureCancelledError) as error:
                settle(future, _failure(error))

        _fork.begin(future)
        call = stub.future(request, **options)
        call.add_done_callback(lambda done: post(self._loop, finish, done))
        return call

    def _open(self, stub: Any, metadata: Metadata, receive: Receiver) -> Stream:
        return _ThreadStream(stub, metadata, receive)

    async def close(self) -> None:
        """gRPC waits for pending writes, which a dead host can delay for minutes. Meanwhile the
        event loop must renew leases and report their loss."""
        def run() -> None:
            try:
                self._channel.close()
            finally:
                _fork.end(activity)

        _fork.begin(activity := object())
        try:
            closed = in_thread(run)
        except RuntimeError:  # no thread can start, as when the interpreter exits
            return run()
        await settled(closed, now() + _CLOSE_SECONDS)
