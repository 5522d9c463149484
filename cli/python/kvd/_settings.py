"""Typed settings: the last document in one key that the application's parser has accepted.

They follow the key's events instead of a view, which skips to the newest value. A valid document
therefore reaches every connected process even if an invalid one replaces it immediately.
"""

import asyncio
import codecs
import contextlib
import inspect
import math
import os
from typing import Any, Awaitable, Callable, Generic, Optional, TypeVar, cast

from . import _fork, _log, _settings_cache, _settings_source
from ._errors import Compacted, Error, InvalidSettings, Rejected, Unavailable
from ._failure import Code
from ._feeds import Feed
from ._keys import RANGE, key_range, kvs_of
from ._settings_readers import Position, Readers
from ._tasks import Duration, Gate, deadline_after, in_thread, now, settled, until
from ._tls import Path
from ._watch import Cursor, Watcher, as_event
from ._wire import as_bytes, decode_each

T = TypeVar("T")

_START_SECONDS = 3.0  # after which the cache is used
_RETRY_SECONDS = 1.0
_CLOSED = "the settings or their client are closed"
_MISSING = ("the key is missing or empty; write it with kvctl put, or use kvctl reload for the "
            "files of a release")


def _reason(error: Any) -> str:
    """Avoids the text of a pydantic error, which quotes the input with its passwords."""
    with contextlib.suppress(Exception):
        return "; ".join(f"{'.'.join(map(str, one['loc'])) or 'document'}: {one['msg']}"
                         for one in error.errors())
    return f"{type(error).__name__}: {error}"


async def _off_loop(function: Callable[..., T], *values: object) -> T:
    """Neither the application's parser nor the disk may block the event loop."""
    future = in_thread(lambda: function(*values))
    await settled(future, math.inf)
    return future.result()


class Settings(Feed[T]):
    """The last document in a key that the parser has accepted. Iterating yields it at once and
    after each valid change; a slow reader skips to the newest. Loops that overlap each get it."""

    _current: T

    def __init__(self, watcher: Watcher, key: str | bytes, parse: Callable[[bytes], T],
                 cache: Optional[Path]) -> None:
        if not callable(parse) or inspect.iscoroutinefunction(parse):
            raise TypeError("parse must be an ordinary function that accepts the document's bytes")
        super().__init__(watcher)
        self._key = as_bytes(key)
        self._name = self._key.decode(errors="backslashreplace")
        self._parser = parse
        self._cache = os.path.abspath(cache) if cache else ""
        self._document = b""  # of _current; empty: there is none yet
        self._invalid: Optional[InvalidSettings] = None  # about the key's latest value
        self._failure: Optional[Error] = None  # why the key is not being watched
        self._cursor: Optional[Cursor] = None
        self._source: Optional[_settings_source.Source] = None  # of the cache, until it is checked
        self._unwritten: list[tuple[str, bytes]] = []  # paths and contents of the cache's files
        self._writing = Gate(1)
        self._rewriter: Optional[asyncio.Task[None]] = None
        self._version = 0  # counts the documents
        self._readers = Readers()
        self._wake = asyncio.Event()

    @property
    def current(self) -> T:
        """The parsed document. Read it once per request, so that all values belong together."""
        _fork.check(self._cluster.pid)
        return self._current

    @property
    def error(self) -> Optional[Error]:
        """Why current may differ from the key, or None."""
        _fork.check(self._cluster.pid)
        if self.connected:
            return self._invalid
        return self._failure or Unavailable("the cluster is not responding")

    @property
    def connected(self) -> bool:
        return self._cursor is not None and self._cursor.error is None and \
            self._watcher.is_connected()

    def __repr__(self) -> str:
        return f"<Settings of {self._key!r}>"

    def __aiter__(self) -> "Settings[T]":
        return cast(Settings[T], _Loop(self))

    async def _start(self) -> None:
        cluster = self._cluster
        cluster.bind()
        if self._cache:
            await self._read_cache()
        began = now()
        try:
            await self._load_first()
        except Unavailable as error:
            if cluster.login.rejected >= began:  # a password that may rotate is retried
                raise Rejected("authentication failed; check the user name and the password",
                               Code.INVALID_ARGUMENT) from error
            if cluster.closed or not self._document:
                raise
            self._note_failure(error)
        self._task = cluster.spawn(self._follow())
        self._task.add_done_callback(lambda _: self._end())

    async def _load_first(self) -> None:
        """Waits only briefly if the cache can be used instead."""
        deadline = self._cluster.deadline(None)
        if self._document:
            try:
                await self._load(min(_START_SECONDS, self._cluster.timeout))
                return
            except Unavailable:
                await self._check_cache()
                if self._document or now() >= deadline:
                    raise
        await self._load(deadline - now())

    async def _read_cache(self) -> None:
        try:
            document = await _off_loop(_settings_cache.read, self._cache, self._key)
            self._publish(document, await _off_loop(self._parse, document))
            self._source = await _off_loop(_settings_cache.read_source, self._cache, document)
        except FileNotFoundError:
            pass
        except (OSError, InvalidSettings) as error:
            _log.warning(f"ignoring the cache {self._cache}: {error}")

    async def _check_cache(self) -> None:
        """Drops the cached document if it is from another cluster. This follows the first read,
        which may have identified the cluster."""
        source, self._source = self._source, None
        if source and not await _off_loop(_settings_source.suits, source, self._cluster):
            _log.warning(f"ignoring the cache {self._cache}: it was written for another cluster")
            self._document = b""

    async def _load(self, timeout: Optional[float] = None) -> Cursor:
        request = key_range(self._key, False)
        response = await self._cluster.call(RANGE, request, timeout)
        await self._check_cache()
        await self._offer([kv.value for kv in kvs_of(response)] or [b""])
        self._cursor = Cursor(self._watcher, request, response.cluster_id(), response.revision())
        self._failure = None
        return self._cursor

    async def _follow(self) -> None:
        cursor = self._cursor
        while True:
            try:
                cursor = cursor or await self._load()
                while await cursor.wait():
                    encoded = list(cursor.events)
                    cursor.events.clear()
                    events = await decode_each(encoded, as_event)
                    await self._offer([event.kv.value for event in events])
            except Error as error:
                if self._cluster.closed:
                    return
                if not isinstance(error, Compacted):
                    self._note_failure(error)
            cursor = None
            await asyncio.sleep(_RETRY_SECONDS)

    def _note_failure(self, error: Error) -> None:
        if not isinstance(self._failure, type(error)):
            _log.warning(f"settings may be out of date; retrying: {self._name}: {error}")
        self._failure = error

    async def _offer(self, documents: list[bytes]) -> None:
        """Applies the newest valid one of the key's successive values."""
        invalid = None
        for document in reversed(documents):
            try:
                await self._accept(document)
                break
            except InvalidSettings as error:
                if not self._document:
                    raise
                invalid = invalid or error
        if invalid and str(invalid) != str(self._invalid):
            _log.warning(f"keeping the last valid settings: {invalid}")
        self._invalid = invalid

    async def _accept(self, document: bytes) -> None:
        """Writes the cache first, so that a restart does not return to older settings."""
        known = bool(document) and document == self._document
        value = self._current if known else await _off_loop(self._parse, document)
        if self._cache:
            source = await _off_loop(_settings_source.of, self._cluster)
            files = _settings_cache.files(self._cache, self._key, document, source)
            if error := await self._write(files):
                _log.warning(f"cannot write the cache {self._unwritten[0][0]}; retrying: {error}")
                if not self._rewriter or self._rewriter.done():
                    self._rewriter = self._cluster.spawn(self._rewrite())
        if not known:
            self._publish(document, value)

    async def _write(self, files: Optional[list[tuple[str, bytes]]] = None) -> Optional[Exception]:
        """Writes these files, or else those that are left from an earlier attempt."""
        await self._writing.enter(lambda: math.inf)
        try:
            self._unwritten = files or self._unwritten
            while self._unwritten:
                await _off_loop(_settings_cache.replace, *self._unwritten[0])
                del self._unwritten[0]
            return None
        except Exception as error:
            return error
        finally:
            self._writing.leave()

    async def _rewrite(self) -> None:
        """Needs no cluster, so it also continues in an outage."""
        while self._unwritten:
            await asyncio.sleep(_RETRY_SECONDS)
            await self._write()

    def _parse(self, document: bytes) -> T:
        """Tries the unchanged bytes first, because a parser may rely on the byte order mark."""
        unmarked = document.removeprefix(codecs.BOM_UTF8)
        if not unmarked:  # or else a deletion could apply all defaults
            raise InvalidSettings(f"{self._name}: {_MISSING}")
        if unmarked != document:
            with contextlib.suppress(BaseException):
                return self._parser(document)
        try:
            return self._parser(unmarked)
        except BaseException as error:  # a validator may call sys.exit()
            raise InvalidSettings(f"{self._name}: {_reason(error)}") from None

    def _publish(self, document: bytes, value: T) -> None:
        self._document, self._current = document, value
        self._version += 1
        self._wake.set()

    async def _next(self, deadline: float, position: Optional[Position] = None) -> T:
        with self._readers.reading(position) as position:
            seen = position.seen  # another call may advance it meanwhile
            while not self._closed and not self._task.done():
                if self._version > seen:
                    self._readers.advance(position, self._version)
                    return self._current
                if now() >= deadline:
                    raise TimeoutError("nothing changed in time")
                await until(self._wake, deadline)
        raise Unavailable(_CLOSED)

    async def _next_at(self, position: Position, timeout: Optional[Duration]) -> T:
        self._cluster.bind()
        return await self._next(deadline_after(timeout), position)

    async def _iterate_at(self, position: Position) -> T:
        try:
            return await self._next_at(position, None)
        except Error:
            if self._closed:
                raise StopAsyncIteration from None
            raise

    def _end(self) -> None:
        self._failure = Unavailable(_CLOSED)
        self._task.cancel()
        if self._rewriter:
            self._rewriter.cancel()
        if self._cursor:
            self._cursor.end()
        self._wake.set()


class _Loop(Generic[T]):
    """The iterator of one loop, which otherwise acts as the settings. The loop ends with this
    object, so no coroutine may refer to it."""

    def __init__(self, settings: Settings[T]) -> None:
        self._settings = settings
        self._position = settings._readers.open(self)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._settings, name)

    def __aiter__(self) -> "_Loop[T]":
        return self

    def __anext__(self) -> Awaitable[T]:
        return self._settings._iterate_at(self._position.claim(may_be_loop=True))

    def next(self, timeout: Optional[Duration] = None) -> Awaitable[T]:
        return self._settings._next_at(self._position.claim(), timeout)
