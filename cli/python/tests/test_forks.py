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
