"""The steps of the leader loop and of once_per() that both clients share."""

import asyncio
import contextlib
import re
import time
from typing import Awaitable, Callable, Optional

from . import _log
from ._cluster import Cluster
from ._errors import Error, LockBusy, LockLost, Rejected, Unavailable
from ._failure import Code
from ._keys import Keys
from ._lock import Leadership, Lock
from ._wire import as_bytes

_CAMPAIGN_PAUSE = 0.5


async def next_term(cluster: Cluster, campaign: Callable[[], Awaitable[Leadership]]) -> Leadership:
    """Campaigns through outages, lost queue positions and a full store."""
    reported = ""
    while True:
        try:
            return await campaign()
        except (LockLost, Unavailable, Rejected) as error:
            if isinstance(error, Rejected) and error.code != Code.RESOURCE_EXHAUSTED:
                raise
            cluster.check_open()
            if reported != type(error).__name__:
                reported = type(error).__name__
                _log.warning(f"a campaign failed; retrying: {error}")
        await asyncio.sleep(_CAMPAIGN_PAUSE)


def ends_loop(leadership: Leadership, error: Optional[BaseException]) -> bool:
    """Whether the leader's function, which has just returned or failed, was still leading or
    had resigned itself."""
    if not leadership._why_lost() or leadership._resigned:
        return True
    if error and not isinstance(error, LockLost):
        _log.warning(f"the function failed after {leadership._label} was lost: {error!r}")
    return False


def period_start(seconds: float) -> int:
    if not isinstance(seconds, (int, float)) or seconds < 1 or seconds % 1 != 0:
        raise ValueError("the period must be a positive whole number of seconds")
    return int(time.time()) // int(seconds) * int(seconds)


async def _is_recorded(keys: Keys, key: bytes, start: int, seconds: int) -> bool:
    record = await keys.get(key)
    if record is None:
        return False
    name = repr(key.decode(errors="replace"))
    if not re.fullmatch(rb"[0-9]{1,18}", record.value):
        raise Error(f"the key {name} does not hold a period in Unix seconds; delete it")
    if int(record.value) > start + seconds:
        raise Error(f"the key {name} records the period {int(record.value)}, more than one period "
                    f"after this host's {start}; correct the clock that is wrong, and delete the "
                    "key if the record is wrong")
    return int(record.value) >= start


async def claim_period(keys: Keys, name: str | bytes, start: int, seconds: int,
                       try_lock: Callable[[], Awaitable[Lock]]) -> Optional[Lock]:
    """Returns the held lock if this call has recorded the period, and None to skip it."""
    key = as_bytes(name) + b".period"
    if await _is_recorded(keys, key, start, seconds):
        return None
    try:
        lock = await try_lock()
    except LockBusy:
        return None
    claimed = False
    try:
        if not await _is_recorded(keys, key, start, seconds):
            await lock.put(key, str(start))
            lock.check()
            claimed = True
    finally:
        if not claimed:
            with contextlib.suppress(Error):
                await lock.release()
    return lock if claimed else None
