"""Runs the commands of the manual on a managed cluster that is in use.

    with ManagedSite("name") as site:
        site.members[2].kill()
        site.follow("guide/disasters.md", "Replace a member")
        site.check(*site.running())

The site has three members with TLS and authentication, and a user `app` whose processes hold a
lock and run a `kvctl reload` host throughout. The prompt mN selects member N, and TOKEN is the
oldest unused token. Each command must print the lines that follow it. The members are set up with
--dir, so the site stops and starts them where systemd would;
test_setup_machine.py covers the unit.

For a section whose commands have no prompt, use `covers` and the steps that runbook.py describes.
"""

import contextlib
import os
import pathlib
import re
import shlex
from typing import Any, Optional

from tests.harness import runbook
from tests.harness.client import etcdrpc, op_put
from tests.harness.cluster import ROOT, eventually
from tests.harness.managed import SECONDS, ManagedCluster, ManagedMember, Result, User, run
from tests.harness.process import Running
from tests.harness.secure import KVCTL

KEYS = 1000
LOCK = "/site/lock"
RELEASES = "/site/conf"


def section(page: str, heading: str) -> str:
    text = pathlib.Path(ROOT, "docs", page).read_text(encoding="utf-8")
    return re.split(r"\n#+ ", text.split("# %s\n" % heading)[1])[0]


def console_steps(page: str, heading: str) -> list[tuple[str, str, str]]:
    """The prompts, commands and documented outputs under a heading."""
    return re.findall(r"^ *(\w+)\$ (.*)\n((?:(?! *\w+\$ | *```).*\n)*)",
                      re.sub(r"\\\n +", "", section(page, heading)), re.MULTILINE)


def console_commands(page: str, heading: str) -> list[tuple[str, str]]:
    return [(prompt, command) for prompt, command, _ in console_steps(page, heading)]


def missing_lines(documented: str, printed: str) -> list[str]:
    """The documented lines that begin no printed line. A word with a digit matches any such word,
    and "..." any text."""
    def pattern(word: str) -> str:
        if "..." in word:
            return ".*".join(map(re.escape, word.split("...")))
        return r"\S*\d\S*" if re.search(r"\d", word) else re.escape(word)

    return [line for line in documented.splitlines() if not re.search(
        "^[ \t]*" + " +".join(map(pattern, line.split())), printed, re.MULTILINE)]


def is_archived(member: ManagedMember, revision: int, directory: str = "") -> bool:
    listed = member.kvctl("snapshot", "list", directory or member.backup_dir, check=False).stdout
    return any(int(end) >= revision for end in re.findall(r" to .* (\d+)$", listed, re.MULTILINE))


class ManagedSite(ManagedCluster):
    app: User
    holder: Running
    host: Running
    fence = ""  # of the held lock

    def __init__(self, name: str, size: int = 3, backups: bool = True) -> None:
        # The first backup is delayed by up to a tenth of the interval.
        super().__init__("runbook-" + name, size, {"--backup-interval": "20s"} if backups else {})
        self.backups = backups
        self.keys = {b"/app/%04d" % i: b"value %d" % i for i in range(KEYS)}
        for directory in ("workstation", "backup", "mnt/backup"):
            os.makedirs(self.path(directory))
        self.replacements: dict[str, str] = {}  # example values of the manual, and the real ones
        self.processes = contextlib.ExitStack()
        self.n_releases = 0
        self.users: dict[str, User] = {}  # by prompt

    def __enter__(self) -> "ManagedSite":
        with contextlib.ExitStack() as cleanup:
            cleanup.push(self)
            self.start_and_wait()
            self.populate()
            self.start_application()
            cleanup.pop_all()
        return self

    def close(self, keep: bool = False) -> None:
        self.processes.close()
        super().close(keep)

    def path(self, relative: str) -> str:
        return os.path.join(self.folder, relative)

    def populate(self) -> None:
        puts = [op_put(*pair) for pair in self.keys.items()]
        for i in range(0, len(puts), 128):
            self.members[0].client.txn(success=puts[i:i + 128], timeout=SECONDS)

    def start_application(self) -> None:
        self.app = self.login("app")
        self.kvctl("role", "add", "app")
        self.kvctl("role", "grant-permission", "app", "readwrite", "/site/", "--prefix")
        self.kvctl("user", "grant-role", "app", "app")
        self.holder = self.background("lock", LOCK, "--ttl", "15m", "--", "sh", "-c",
                                      'echo "$KVD_FENCE"; exec sleep 900')
        self.fence = self.holder.wait_line(LOCK, SECONDS)
        self.publish()
        self.host = self.background(
            "reload", "--prefix", RELEASES, "--into", os.path.join(self.app.dir, "conf"),
            "--settle", "100ms", "--", "sh", "-c", 'cat "$0/conf/file"; exec sleep 900',
            self.app.dir)
        self.host.wait_line("release 1", SECONDS)

    def background(self, *arguments: str) -> Running:
        return self.processes.enter_context(Running([KVCTL, *arguments], self.app.environment))

    def publish(self) -> str:
        """Makes a new release current, and returns the line that the host will print."""
        self.n_releases += 1
        source = pathlib.Path(self.app.dir, "source")
        source.mkdir(exist_ok=True)
        line = "release %d" % self.n_releases
        (source / "file").write_text(line + "\n", encoding="ascii")
        self.app.kvctl("import", str(source), "--prefix", RELEASES, "--release")
        return line

    def wait_archived(self, revision: int, directory: str = "") -> None:
        eventually("m1 archives revision %d" % revision,
                   lambda: is_archived(self.members[0], revision, directory), SECONDS, 0.1)

    def stop(self, member: ManagedMember) -> None:
        if member.running():
            assert member.terminate() == 0
        elif member.process is not None:
            member.wait_exit()

    def set_up(self, member: ManagedMember, arguments: list[str]) -> Result:
        """A member with data keeps running during the checks, as under systemd."""
        if not os.path.exists(member.data_dir + "/IDENTITY"):
            self.stop(member)
        result = member.set_up(*arguments, check=False)
        if "the checks passed, but" in result.stderr:
            self.stop(member)
            result = member.set_up(*arguments, check=False)
        if result.returncode == 0 and "--dry-run" not in arguments:
            self.start(member)
            self.wait_voter(member)
        return result

    def type(self, prompt: str, command: str) -> Result:
        """Runs one command of the manual. An unknown prompt is m1's administrator."""
        member = next((one for one in self.members if one.name == prompt), self.members[0])
        for example, real in {"/var/backups/kvd": member.backup_dir, **self.replacements}.items():
            command = command.replace(example, real)
        words = [self.tokens.pop(0) if word == "TOKEN" else word
                 for word in shlex.split(command, comments=True)]
        if words == ["systemctl", "stop", "kvd"]:
            self.stop(member)
            return Result(words, 0, "", "")
        if words == ["systemctl", "restart", "kvd"]:
            self.systemctl(command, member)
            self.wait_ready(member)
            return Result(words, 0, "", "")
        result = (self.set_up(member, words[1:]) if words[0] == "kvd" else
                  run(words, self.users.get(prompt, member).environment, check=False))
        self.tokens += re.findall(r"kvdt1_[\w-]+", result.stdout)
        return result

    def follow(self, page: str, heading: str, failing: Optional[str] = None) -> list[Result]:
        """Runs all commands of a section. Only those that contain `failing` may and must fail."""
        results = []
        for prompt, command, documented in console_steps(page, heading):
            result = self.type(prompt, command)
            assert (result.returncode != 0) == (failing is not None and failing in command), \
                "%s: exit code %d\n%s%s" % (command, result.returncode, result.stdout,
                                            result.stderr)
            printed = result.stdout + result.stderr
            for example, real in self.replacements.items():
                documented = documented.replace(example, real)
            missing = missing_lines(documented, printed)
            assert not missing, "%s does not print %s:\n%s" % (command, missing, printed)
            results.append(result)
        assert results, "%s has no commands under %s" % (page, heading)
        return results

    def localize(self, command: str, member: Optional[ManagedMember]) -> str:
        """Replaces the manual's paths with those of a member, or else of the workstation."""
        table = {"/mnt/backup": self.path("mnt/backup"), "/backup/": self.path("backup/")}
        if member is not None:
            table.update({"/etc/kvd": member.dir, "/var/lib/kvd": member.data_dir, " ...": "",
                          "runuser -u kvd -- ": ""})
        return str(runbook.substitute(command, {**table, **self.replacements}))

    def must(self, command: str, member: Optional[ManagedMember] = None) -> str:
        """The output of a shell command that must succeed. The workstation has m1's context."""
        script = "cd %s && %s" % (shlex.quote(self.path("workstation")), command)
        return run(["bash", "-o", "pipefail", "-c", script],
                   (member or self.members[0]).environment).stdout

    def configure(self, page: str, heading: str, member: ManagedMember) -> None:
        """Puts the YAML block of a section into the member's kvd.yaml."""
        block = section(page, heading).split("```yaml\n")[1].split("```")[0]
        config = pathlib.Path(member.config_file)
        text = config.read_text(encoding="utf-8")
        for option in re.findall(r"^[\w-]+:", block, re.MULTILINE):
            text = re.sub(r"(?m)^%s.*\n" % option, "", text)
        config.write_text(text + self.localize(block, member), encoding="utf-8")

    def systemctl(self, command: str, member: ManagedMember) -> None:
        assert command == "systemctl restart kvd", command
        self.stop(member)
        self.start(member)

    def scp(self, command: str) -> None:
        """From a member to the workstation."""
        remote = re.fullmatch(r"scp -r root@10\.0\.0\.(\d):(\S+ \S+)", command)
        assert remote, command
        self.must("cp -r " + self.localize(remote[2], self.members[int(remote[1]) - 1]))

    def check(self, *voters: Any, advanced: bool = False, keeps_lock: bool = True) -> None:
        """Exactly these members vote and have all keys, and the application has kept its lock, its
        host and its permissions. `advanced`: new fencing tokens must pass any that a lost history
        issued. Without `keeps_lock`, the holder must have stopped instead."""
        for member in voters:
            self.wait_voter(member)
            found = {pair.key: pair.value for pair in member.client.prefix(b"/app/").kvs}
            assert found == self.keys, "%s has %d keys" % (member.name, len(found))
        listed = voters[0].client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
        assert sorted(one.name for one in listed.members) == sorted(one.name for one in voters)
        assert "permission denied" in self.app.kvctl("get", "/other", check=False).stderr
        fenced = self.app.kvctl("put", "/site/fenced", "yes", "--fence", self.fence, check=False)
        assert (fenced.returncode == 0) == keeps_lock, fenced.stderr
        assert keeps_lock or self.holder.wait(SECONDS) == 122, self.holder.errors
        tried = self.app.kvctl("lock", LOCK, "--try", "--", "true", check=False)
        assert tried.returncode == (121 if keeps_lock else 0), tried.stderr
        token = self.app.kvctl("lock", "/site/next", "--", "sh", "-c", "echo $KVD_LOCK_TOKEN")
        assert int(token.stdout) > int(self.fence.rpartition(":")[2]) + advanced * 10 ** 11
        self.host.wait_line(self.publish(), SECONDS)
        assert not keeps_lock or self.holder.process.poll() is None, self.holder.errors


def covers(page: str, heading: str, size: int = 3, backups: bool = True) -> Any:
    """Decorates a test method that takes a ManagedSite and the Steps of the section."""
    return runbook.with_steps(page, heading, lambda name: ManagedSite(name, size, backups))
