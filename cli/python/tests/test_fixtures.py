"""The pytest fixtures, as an application's test run sees them."""

import os
import pathlib
import subprocess
import sys
import time

import pytest

REPORT = """
import os, pathlib, sys, kvd
def test(kvd_member):
    pathlib.Path("member").write_text(f"{kvd_member.pid} {kvd_member.endpoint}")
    """


def run_pytest(directory, text, **variables):
    (directory / "test_app.py").write_text(text)
    return subprocess.run([sys.executable, "-m", "pytest", "-p", "pytest_kvd"], cwd=directory,
                          env=dict(os.environ, **variables), capture_output=True, text=True,
                          timeout=120)


def is_running(pid):
    try:
        return bool(pathlib.Path("/proc", pid, "cmdline").read_bytes())
    except OSError:
        return False


@pytest.mark.parametrize("value", ["first", "second"])
def test_each_member_is_empty_and_private(kvd_member, kvd_client, value):
    assert kvd_client.get_prefix("") == []
    with kvd_client.lock("lock") as lock:
        lock.put("key", value)
    directory = pathlib.Path(kvd_member.endpoint.removeprefix("unix://")).parent
    assert directory.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("ending, code", [
    ("os.kill(kvd_member.pid, __import__('signal').SIGSTOP); assert False", 1),
    ("os.kill(os.getpid(), 9)", -9)])
def test_nothing_remains_of_a_failed_or_killed_run(tmp_path, ending, code):
    assert run_pytest(tmp_path, REPORT + ending).returncode == code
    pid, path = (tmp_path / "member").read_text().split(" unix://")
    deadline = time.monotonic() + 60
    while is_running(pid) or os.path.exists(os.path.dirname(path)):
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_the_environment_redirects_neither_the_member_nor_its_clients(tmp_path):
    temporary = tmp_path / ("long, " * 20)
    temporary.mkdir()
    ended = run_pytest(tmp_path, REPORT + "assert kvd.Client.from_context().put('key', '')",
                       TMPDIR=str(temporary), KVD_CONFIG_FILE="missing", KVCTL_CONTEXT="production",
                       ETCDCTL_ENDPOINTS="unix://missing")
    assert ended.returncode == 0, ended.stdout


def test_undoing_the_patches_of_a_test_keeps_the_context(kvd_member, monkeypatch):
    monkeypatch.undo()
    assert kvd_member.endpoint in pathlib.Path(os.environ["KVCTL_CONTEXTS_FILE"]).read_text()


def test_a_missing_or_failing_server_is_an_error(tmp_path):
    ended = run_pytest(tmp_path, REPORT, PATH=str(tmp_path))
    assert ended.returncode == 1 and "kvd is not in PATH" in ended.stdout
    (tmp_path / "kvd").write_text("#!/bin/sh\necho the cause >&2; exit 1")
    (tmp_path / "kvd").chmod(0o700)
    ended = run_pytest(tmp_path, REPORT, PATH=str(tmp_path))
    assert ended.returncode == 1 and "did not start:\nthe cause" in ended.stdout


def test_other_tests_do_not_import_grpc(tmp_path):
    ended = run_pytest(tmp_path, "import sys\ndef test(): assert 'grpc' not in sys.modules")
    assert ended.returncode == 0, ended.stdout
