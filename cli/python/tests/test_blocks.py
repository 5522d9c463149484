"""The end of a with block while the member is paused."""

import asyncio
import concurrent.futures
import os
import signal
import time

import pytest

import kvd


@pytest.fixture
def pause(kvd_member):
    def pause(core):
        """Also shortens the time for which releases and revocations are retried."""
        os.kill(kvd_member.pid, signal.SIGSTOP)
        os.waitpid(kvd_member.pid, os.WUNTRACED)
        core._cluster.timeout = 0.2
        for lease in core._services.leases.live:
            lease.ttl = 0.2

    return pause


def open_each_kind(client):
    return [client.lock("lock", ttl=600), client.campaign("election", "", ttl=600),
            client.lease(600), client.session(600), client.register("key", "", ttl=600)]


def await_warnings(caplog, count):
    deadline = time.monotonic() + 60
    while caplog.text.count("the work completed, but") != count:
        assert time.monotonic() < deadline, caplog.text
        time.sleep(0.02)


def test_a_completed_block_logs_a_failed_release(kvd_client, pause, caplog):
    def complete(resource):
        with resource:
            pass

    resources = open_each_kind(kvd_client)
    pause(kvd_client._core)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(complete, resources))
    await_warnings(caplog, 5)


def test_a_completed_async_block_logs_a_failed_release(kvd_member, pause, caplog):
    async def complete(resource):
        async with resource:
            pass

    async def main():
        async with kvd.aio.Client(kvd_member.endpoint) as client:
            resources = await asyncio.gather(*open_each_kind(client))
            pause(client)
            await asyncio.gather(*map(complete, resources))

    asyncio.run(main())
    await_warnings(caplog, 5)


def test_a_loss_an_explicit_release_and_a_failed_block_raise(kvd_client, pause):
    with pytest.raises(kvd.LockLost), kvd_client.lock("lost") as lost:
        kvd_client.delete(lost.key)
    lock, leader, lease, session, registration = open_each_kind(kvd_client)
    with pytest.raises(KeyError), kvd_client.lock("failed", ttl=600):
        pause(kvd_client._core)
        raise KeyError
    for release in (lock.release, leader.resign, lease.revoke, session.close, registration.close):
        with pytest.raises(kvd.Unavailable):
            release()
