"""A cluster that kvd init and kvd join set up, each member below its own directory.

    with ManagedCluster("name") as cluster:
        cluster.start_and_wait()
        cluster.kvctl("put", "greeting", "hello")

SERVER and KVCTL select the programs, and IO_THREADS applies as in any other cluster.
"""

import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import urllib.error
import urllib.request
from typing import Any, Optional

from tests.harness import cluster
from tests.harness.client import CHANNEL_OPTIONS, Client
from tests.harness.cluster import SERVER, eventually
from tests.harness.secure import KVCTL, grpc, read

BREAKABLE = os.path.join(cluster.ROOT, "build", "fail", "kvd")
SECONDS = 60
RENAMES = "?rename,?renameat,renameat2"

Result = subprocess.CompletedProcess[str]


def run(command: list[str], environment: dict[str, str], check: bool = True,
        stdin: str = "") -> Result:
    result = subprocess.run(command, input=stdin, capture_output=True, text=True,
                            env=environment, timeout=SECONDS, check=False)
    assert not check or result.returncode == 0, "%s: exit code %d\n%s%s" % (
        " ".join(command), result.returncode, result.stdout, result.stderr)
    return result


def tokens_in(output: str) -> list[str]:
    """The tokens of the join commands that kvd init prints."""
    return re.findall(r"^ *kvd join (\S+)$", output, flags=re.MULTILINE)


class User:
    """The holder of a contexts file in `dir`."""

    timeout = ""  # replaces kvctl's default timeouts, which a loaded machine can miss

    def __init__(self, directory: str) -> None:
        self.dir = directory
        self.contexts_file = os.path.join(directory, "contexts.json")

    @property
    def environment(self) -> dict[str, str]:
        """kvd looks for kvctl on the PATH if there is none in its own directory."""
        path = os.path.dirname(os.path.abspath(KVCTL)) + os.pathsep + os.environ["PATH"]
        return dict(cluster.environment(), KVCTL_CONTEXTS_FILE=self.contexts_file, PATH=path,
                    KVCTL_DIAL_TIMEOUT=self.timeout, KVCTL_COMMAND_TIMEOUT=self.timeout)

    def kvctl(self, *arguments: str, check: bool = True, stdin: str = "") -> Result:
        return run([KVCTL, *arguments], self.environment, check, stdin)

    def credentials(self) -> dict[str, str]:
        """The current context; cacert, cert and key are paths."""
        contexts = json.loads(read(self.contexts_file))
        return dict(contexts["contexts"][contexts["current"]])

    def tls_files(self) -> dict[str, str]:
        """The paths of the current context, by the names that the client libraries use."""
        files = self.credentials()
        return {"ca_file": files["cacert"], "cert_file": files["cert"], "key_file": files["key"]}

    def tls_context(self) -> ssl.SSLContext:
        files = self.credentials()
        context = ssl.create_default_context(cafile=files["cacert"])
        context.load_cert_chain(files["cert"], files["key"])
        return context

    def connect(self, endpoint: str, timeout: float = 5.0) -> "UserClient":
        return UserClient(endpoint, self, timeout)


class UserClient(Client):
    """A gRPC client that reads the user's files at each connect(), and never renews them."""

    def __init__(self, endpoint: str, user: User, timeout: float = 5.0) -> None:
        self.user = user
        super().__init__(endpoint, timeout)

    def connect(self) -> None:
        files = self.user.credentials()
        self.certificate = read(files["cert"])
        tls = grpc.ssl_channel_credentials(*(read(files[name])
                                             for name in ("cacert", "key", "cert")))
        self.channel = grpc.secure_channel(self.endpoint, tls, options=CHANNEL_OPTIONS)


class ManagedMember(cluster.Member, User):
    """A member and the administrator's context on its machine. Set `host` or the ports before
    the setup. `client` works once the member is set up."""

    def __init__(self, name: str, folder: str, server: str = SERVER) -> None:
        self.host = "127.0.0.1"
        cluster.Member.__init__(self, name, folder, server)
        User.__init__(self, os.path.join(folder, name))
        self.config_file = os.path.join(self.dir, "kvd.yaml")
        self.data_dir = os.path.join(self.dir, "data")
        self.trust_dir = os.path.join(self.dir, "trust")
        self.backup_dir = os.path.join(self.dir, "backups")
        self.failpoint_file = os.path.join(folder, name + ".failpoints")
        self.variables["KVD_FAILPOINT_FILE"] = self.failpoint_file
        if os.path.realpath(server) != os.path.realpath(BREAKABLE):
            self.variables.clear()

    def address(self, port: int) -> str:
        return ("[%s]:%d" if ":" in self.host else "%s:%d") % (self.host, port)

    @property
    def endpoint(self) -> str:
        return self.address(self.client_port)

    @property
    def client_url(self) -> str:
        return "https://" + self.endpoint

    @property
    def peer_url(self) -> str:
        return "https://" + self.address(self.peer_port)

    def setup_command(self, *arguments: str) -> list[str]:
        """For "init", or "join" and a token. Later arguments override the member's own."""
        return [self.server, arguments[0], "--dir", self.dir, "--name", self.name,
                "--address", self.host, "--client-port", str(self.client_port),
                "--peer-port", str(self.peer_port), *arguments[1:]]

    def set_up(self, *arguments: str, check: bool = True) -> Result:
        return run(self.setup_command(*arguments), self.environment, check)

    def options(self, initial_cluster: str, token: str) -> dict[str, str]:
        return {"--config-file": self.config_file}

    def start(self, options: dict[str, Any]) -> None:
        super().start(options)
        self.reconnect()

    def kvctl(self, *arguments: str, check: bool = True, stdin: str = "") -> Result:
        """Reconnects `client` after a renewal; with the old CA, it would hold up a rotation."""
        try:
            return super().kvctl(*arguments, check=check, stdin=stdin)
        finally:
            if (arguments[:2] in (("cert", "renew"), ("cert", "rotate-ca")) and
                    isinstance(self.client, UserClient) and os.path.exists(self.contexts_file) and
                    self.client.certificate != read(self.credentials()["cert"])):
                self.reconnect()

    def reconnect(self) -> None:
        """Gives `client` the context's current files."""
        if os.path.exists(self.contexts_file):
            self.client.close()
            if isinstance(self.client, UserClient):  # a test may have kept a reference
                self.client.endpoint, self.client.metadata = self.endpoint, None
                self.client.connect()
            else:
                self.client = self.connect(self.endpoint, self.client.timeout)

    def arm(self, failpoints: str) -> None:
        """Needs server=BREAKABLE."""
        with open(self.failpoint_file + ".draft", "w", encoding="ascii") as file:
            file.write(failpoints + "\n")
        os.rename(self.failpoint_file + ".draft", self.failpoint_file)

    def page(self, path: str) -> str:
        try:
            with urllib.request.urlopen(self.client_url + path, timeout=10,
                                        context=self.tls_context()) as reply:
                return str(reply.read().decode())
        except urllib.error.HTTPError as error:
            return error.read().decode()

    def close(self, keep: bool = False) -> None:
        super().close(keep)
        if not keep:
            shutil.rmtree(self.dir, ignore_errors=True)


class ManagedCluster(cluster.Cluster):
    """`options` are passed to each server, and `lifetime` to kvd init --cert-lifetime."""

    member_type = ManagedMember
    members: list[ManagedMember]
    backups = True  # False: start() removes the backup settings from kvd.yaml

    def __init__(self, test_name: str, size: int = 3, options: Optional[dict[str, Any]] = None,
                 server: str = SERVER, lifetime: Optional[str] = None) -> None:
        super().__init__(test_name, size, options, server)
        self.lifetime = lifetime
        self.tokens: list[str] = []  # from kvd init, and not used by start_and_wait()
        self.n_users = 0

    def __enter__(self) -> "ManagedCluster":
        return self

    def init(self) -> Result:
        """Runs kvd init for the first member, and starts nothing."""
        lifetime = ["--cert-lifetime", self.lifetime] if self.lifetime else []
        result = self.members[0].set_up("init", *lifetime)
        self.tokens = tokens_in(result.stdout)
        return result

    def enroll(self, member: ManagedMember, token: str, *options: str,
               check: bool = True) -> Result:
        """Runs kvd join, and starts nothing."""
        return member.set_up("join", token, *options, check=check)

    def start(self, *members: ManagedMember) -> None:
        for member in () if self.backups else members or self.members:
            config = pathlib.Path(member.config_file)
            config.write_bytes(re.sub(rb"(?m)^backup-.*\n", b"", config.read_bytes()))
        super().start(*members)

    def start_and_wait(self) -> "ManagedCluster":
        """Sets up the members that are not set up yet. Returns when all are voters."""
        if not os.path.exists(self.members[0].config_file):
            self.init()
        existing = [member for member in self.members if os.path.exists(member.config_file)]
        for member in existing:
            if not member.running():
                self.start(member)
        self.wait_ready(*existing)
        for member in self.members:
            if member not in existing:
                self.enroll(member, self.tokens.pop(0) if self.tokens else self.invite())
                self.start(member)
                self.wait_voter(member)
        return self

    def answers(self, member: Any) -> bool:
        """With a new connection each time: the certificates may have changed."""
        try:
            return bool(super().answers(member))
        except Exception:
            if self.lifetime and member.running():
                member.kvctl("get", "ready", check=False)  # renews the context
            member.reconnect()
            raise

    def wait_voter(self, member: ManagedMember) -> None:
        """A redundant promotion is refused only once the vote is committed."""
        self.wait_ready(member)
        member_id = "%x" % member.client.status().header.member_id
        eventually("%s votes" % member.name, lambda: "can only promote a learner" in member.kvctl(
            "member", "promote", member_id, check=False).stderr)

    def kvctl(self, *arguments: str, check: bool = True, stdin: str = "") -> Result:
        """As the administrator of the first member that runs."""
        return (self.running() or self.members)[0].kvctl(*arguments, check=check, stdin=stdin)

    def invite(self, *arguments: str) -> str:
        return self.kvctl("invite", *arguments).stdout.strip()

    def add(self, *invite_arguments: str) -> ManagedMember:
        """Invites, joins and starts another member, and returns it when it votes."""
        token = self.invite(*invite_arguments)
        member: ManagedMember = self.new_member()
        self.enroll(member, token)
        self.start(member)
        self.wait_voter(member)
        return member

    def restore(self, source: str, *options: str) -> Result:
        """Kills the members, runs kvd init --from for the first, and joins the others again."""
        for member in self.members:
            if member.running():
                member.kill()
        first, *others = self.members
        result = first.set_up("init", "--from", source, *options)
        self.tokens = tokens_in(result.stdout)
        self.start(first)
        self.wait_ready(first)
        for member in others:
            self.enroll(member, self.tokens.pop(0) if self.tokens else self.invite())
            self.start(member)
            self.wait_voter(member)
        return result

    def new_user(self) -> User:
        """One without a context."""
        self.n_users += 1
        user = User(os.path.join(self.folder, "user-%d" % self.n_users))
        os.mkdir(user.dir)
        return user

    def login(self, name: str) -> User:
        """Logs in with a new key. Creates the user, without roles, if it does not exist."""
        if self.kvctl("user", "get", name, check=False).returncode != 0:
            self.kvctl("user", "add", name, "--no-password")
        user = self.new_user()
        user.kvctl("login", self.invite("--user", name))
        return user


def files(directory: str, without: tuple[str, ...] = ()) -> dict[str, bytes]:
    """The content by relative path. Paths that begin with one of `without` are not read."""
    paths = {os.path.relpath(os.path.join(folder, name), directory): pathlib.Path(folder, name)
             for folder, _, names in os.walk(directory) for name in names}
    return {name: path.read_bytes() for name, path in paths.items()
            if not name.startswith(without) and path.is_file()}


def traced(member: ManagedMember, options: list[str], *arguments: str) -> Result:
    return run(["strace", "-qq", "-o", member.log_path + ".trace", *options,
                *member.setup_command(*arguments)], member.environment, check=False)


def killed(member: ManagedMember, step: int, *arguments: str, within: str = "") -> bool:
    """Kills the command before it replaces its nth file. False if it has fewer. strace counts each
    system call separately. `within` counts only the calls on that directory's descriptor."""
    result = traced(member, [*(["-P", within] if within else []), "-e", "trace=" + RENAMES, "-e",
                             "inject=%s:signal=KILL:when=%d" % (RENAMES, step)], *arguments)
    assert result.returncode in (0, -signal.SIGKILL), result.stderr
    return result.returncode != 0
