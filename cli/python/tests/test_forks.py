"""Forked children. Each test is a program of its own, because a fork inherits gRPC's history."""

import subprocess
import sys
import textwrap

import pytest

PRELUDE = """
import asyncio, ctypes, os, signal, sys, threading, time, traceback, kvd
signal.alarm(120)
client = kvd.Client.from_context()

def fork_in_c():
    sys.setswitchinterval(1000)  # or else the child may hand the GIL to a thread that it lacks
    time.sleep(0.5)
    return ctypes.PyDLL(None).fork()

def start(child, fork=os.fork):
    if fork() == 0:
        signal.alarm(60)
        try:
            child()
            print("passed", flush=True)
        except BaseException:
            traceback.print_exc()
        os._exit(0)

def error_of(call):
    try:
        call()
    except kvd.Error as error:
        return repr(error)
"""


@pytest.fixture
def run(kvd_member):
    def run(text, children=1):
        ended = subprocess.run([sys.executable, "-c", PRELUDE + textwrap.dedent(text)],
                               capture_output=True, text=True, timeout=180)
        assert (ended.returncode, ended.stdout.count("passed")) == (0, children), ended.stderr

    return run


def test_a_child_of_a_fork_in_c_can_use_a_new_client(run):
    run("""
        def child():
            with kvd.Client.from_context() as own, own.lock("lock") as lock:
                lock.put("key", "")
            assert "parent process" in error_of(lambda: client.get("key"))
        with client, client.lock("lock"):
            client.get("key")
        start(child, fork_in_c)
        start(lambda: start(child), fork_in_c)
    """, children=3)


@pytest.mark.parametrize("fork", ["os.fork", "fork_in_c"])
def test_children_of_a_parent_with_a_closed_client_work_at_the_same_time(run, fork):
    run(f"""
        def child():
            os.read(reader, 1)
            with kvd.Client.from_context() as own:
                for _ in range(50):
                    own.get("key")
        with client:
            client.get("key")
        reader, writer = os.pipe()
        for _ in range(3):
            start(child, {fork})
        os.write(writer, b"...")
    """, children=3)


def test_a_daemon_keeps_its_descriptors_after_its_parent_has_closed_its_client(run):
    run("""
        def daemon():
            os.closerange(3, 100)
            files = [os.open(os.devnull, os.O_WRONLY) for _ in range(20)]
            def worker():
                assert {os.readlink(f"/proc/self/fd/{fd}") for fd in files} == {os.devnull}
            start(worker)
            os.wait()
        with client:
            client.get("key")
        start(daemon)
    """, children=2)


def test_a_fork_works_without_the_fork_support_of_grpc(run, monkeypatch):
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")
    run("""
        with client:
            client.get("key")
        if (pid := os.fork()) == 0:
            os._exit(0)
        signal.signal(signal.SIGALRM, lambda *_: os.kill(pid, signal.SIGKILL))
        signal.alarm(20)
        assert os.wait() == (pid, 0)
    """, children=0)


def test_a_fork_in_c_beside_a_watch_is_an_error_in_the_child_only(run):
    run("""
        def child():
            call = kvd.aio.Client.from_context().get("key")
            assert "helper process" in error_of(lambda: asyncio.run(call))
        view = client.view("key")
        view.wait(client.put("key", ""))
        start(child, fork_in_c)
        os.wait()
        view.wait(client.put("key", ""))
    """)


def test_a_child_sees_renewals_and_then_the_death_of_its_parent(run):
    run("""
        def child():
            assert not lock.lost.wait(6)
            os.write(writer, b".")
            assert lock.lost.wait(6)
        lock, (reader, writer) = client.lock("lock", ttl=6), os.pipe()
        start(child)
        os.close(writer)
        os.read(reader, 1)
        os._exit(0)
    """)


@pytest.mark.parametrize("fork", ["os.fork", "fork_in_c"])
def test_a_child_sees_each_loss_and_no_other(run, fork):
    run(f"""
        def child():
            for number, (held, _) in enumerate(steps):
                assert not any(later.lost.is_set() for later, _ in steps[number:])
                os.write(writer, b".")
                assert held.lost.wait()
                assert "Lost(" in error_of(held.__enter__)
        session = client.session(600)
        released, removed, last = map(session.lock, "abc")
        leader, lease = client.campaign("election", "", ttl=600), client.lease(600)
        steps = [(released, released.release), (removed, lambda: client.delete(removed.key)),
                 (last, session.close), (leader, leader.resign), (lease, client.close)]
        reader, writer = os.pipe()
        start(child, {fork})
        os.close(writer)
        for _, end in steps:
            os.read(reader, 1)
            end()
    """)


def test_a_child_sees_releases_while_the_interpreter_exits(run):
    run("""
        lock, lease = client.session(600).lock("lock"), client.lease(600)
        start(lambda: lock.lost.wait() and lease.lost.wait())
        kvd._client.is_exiting = lambda: True
        lock.release()
        lease.revoke()
        os._exit(0)
    """)


def test_a_child_sees_the_stop_of_a_leader_loop(run):
    run("""
        def work(leader):
            start(leader.lost.wait)
            stop.set()
            os.wait()
        stop = threading.Event()
        client.lead("election", "", work, ttl=600, stop=stop)
    """)


def test_a_child_sees_the_release_of_an_asyncio_lock(run):
    run("""
        async def main():
            async with kvd.aio.Client.from_context() as own, own.lock("lock", ttl=600) as lock:
                start(lambda: asyncio.run(lock.lost.wait()))
        asyncio.run(main())
    """)


def test_a_child_cannot_end_what_its_parent_holds(run):
    run("""
        def child():
            lease.lost.set()
            kvd.Client.from_context().lock("lock").release()
        def sibling():
            assert not lease.lost.is_set() and not lock.lost.is_set()
        lease = client.lease(600)
        start(child)
        os.wait()
        lock = client.lock("lock", ttl=600)
        start(sibling)
    """, children=2)
