"""Reads a context that kvctl has stored, or a login directory, and applies its later changes.

It never writes a file. While the context is missing or unusable, the previous one applies.
"""

import contextlib
import json
import math
import os
import pathlib
import re
from dataclasses import dataclass, field
from typing import Any, Optional

from . import _log
from ._cluster import Cluster
from ._errors import Error
from ._members import Member, parse
from ._tasks import now
from ._tls import Path

_CHECK_SECONDS = 0.1  # between two reads of the file
_UNSUPPORTED = ("discovery-srv", "insecure-skip-tls-verify", "token-file")
_FLAGS = ("fixed-endpoints", "insecure-transport", "insecure-skip-tls-verify")
_TEXTS = ("endpoints", "cacert", "cert", "key", "user", "password-file")


def _variable(option: str) -> str:
    return os.environ.get("KVCTL_" + option) or os.environ.get("ETCDCTL_" + option) or ""


def _path_from_environment() -> str:
    config, home = os.environ.get("XDG_CONFIG_HOME", ""), os.environ.get("HOME", "")
    if file := os.environ.get("KVCTL_CONTEXTS_FILE"):
        return os.path.abspath(file)
    if config.startswith("/"):
        return config + "/kvctl/contexts.json"
    return home + "/.config/kvctl/contexts.json" if home.startswith("/") else ""


def _path_of_account() -> str:
    with contextlib.suppress(ImportError, KeyError):
        import pwd
        return pwd.getpwuid(os.geteuid()).pw_dir + "/.config/kvctl/contexts.json"
    raise ValueError("the account has no home directory, and KVCTL_CONTEXTS_FILE is not set")


def _name_from_environment() -> Optional[str]:
    """None means the current context. If an enclosing kvctl has overridden a variable, only
    KVCTL_NESTED_CLUSTER can tell which cluster is meant."""
    def given(option: str) -> str:
        prefix = "KVCTL" if os.environ.get("KVCTL_" + option) else "ETCDCTL"
        value, selector = _variable(option), os.environ.get("KVCTL_NESTED_CLUSTER")
        if selector == "exported" or \
                value != os.environ.get(f"KVCTL_INHERITED_OVERRIDDEN_{prefix}_{option}"):
            return value
        if selector != "enclosing":
            raise ValueError(f"the enclosing kvctl has overridden {prefix}_{option}, so the "
                             "cluster is ambiguous; name a context, or set KVCTL_NESTED_CLUSTER "
                             "to enclosing or exported")
        return ""

    if name := given("CONTEXT"):
        return name
    for option in ("ENDPOINTS", "DISCOVERY_SRV"):
        if given(option) not in ("", os.environ.get("KVCTL_INHERITED_" + option)):
            raise ValueError(f"KVCTL_{option} or ETCDCTL_{option} is set, so kvctl would use no "
                             "context; unset it, or name a context")
    if name := _variable("INHERITED_CONTEXT"):
        return name
    if _variable("INHERITED_ENDPOINTS") or _variable("INHERITED_DISCOVERY_SRV"):
        raise ValueError("the enclosing kvctl uses no context; name one")
    if not _path_from_environment():
        raise ValueError("HOME is not set, so there is no current context; name one, or set "
                         "KVCTL_CONTEXT")
    return None


def _endpoints(text: str) -> list[str]:
    """kvctl also accepts spaces between endpoints, any case in a scheme, no port, and a remark
    up to the next comma."""
    def complete(endpoint: str) -> str:
        scheme, mark, rest = endpoint.partition("://")
        endpoint = scheme.lower() + mark + rest if mark else endpoint
        if endpoint.startswith(("unix://", "unixs://")) or re.search(r":\d+/?$", endpoint):
            return endpoint
        return endpoint.rstrip(":/") + ":2379"

    plain, remarks = re.subn(r"(?<![^\s,])[#(][^,]*", "", text)
    if remarks and "\n" in text:
        raise ValueError("an endpoint list with line breaks must not contain comments")
    return [complete(endpoint) for endpoint in plain.replace(",", " ").split()]


@dataclass(frozen=True)
class _Settings:
    endpoints: list[str]
    secure: bool
    fixed: bool
    files: tuple[Optional[str], Optional[str], Optional[str]]  # CA, key and certificate
    user: Optional[str]
    password_file: Optional[str]
    password: str = field(repr=False)

    def members(self) -> list[Member]:
        return [parse(endpoint, self.secure) for endpoint in self.endpoints]


def _settings(stored: dict[str, Any]) -> _Settings:
    for name, value in stored.items():
        if name in _FLAGS and not isinstance(value, bool):
            raise ValueError(f"{name} must be true or false")
        if name in _TEXTS and not (value and isinstance(value, str)):
            raise ValueError(f"{name} must be a nonempty string")
        if name in _UNSUPPORTED and value:
            raise ValueError(f"the Python package does not support {name}")
    user, cert = stored.get("user"), stored.get("cert")
    settings = _Settings(
        _endpoints(stored.get("endpoints", "")),
        bool(cert or stored.get("cacert")) or not stored.get("insecure-transport", True),
        stored.get("fixed-endpoints", False), (stored.get("cacert"), stored.get("key", cert), cert),
        user, stored.get("password-file"), _variable("PASSWORD") if user else "")
    if not settings.members():
        raise ValueError("it has no endpoints")
    if "key" in stored and not cert:
        raise ValueError("it has a key without a cert")
    if user and not settings.password_file and not settings.password:
        raise ValueError("its user needs a password-file, or KVCTL_PASSWORD")
    for path in filter(None, (*settings.files, settings.password_file)):
        if not os.access(path, os.R_OK, effective_ids=os.access in os.supports_effective_ids):
            raise ValueError(f"cannot read {path!r}")
    return settings


def _read_login(directory: str) -> dict[str, Any]:
    """Returns the context that a directory from kvctl login --dir stands for."""
    path = pathlib.Path(directory, "renewal.json")
    try:
        endpoints = json.loads(path.read_bytes())["endpoints"]
    except (FileNotFoundError, NotADirectoryError):
        raise ValueError(f"{directory} is not a login directory: it has no renewal.json; create "
                         f"one with kvctl login TOKEN --dir {directory}") from None
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}; the program's user needs access "
                         "to the directory and its files") from None
    except (ValueError, LookupError, TypeError):
        endpoints = None
    if not endpoints or not isinstance(endpoints, str):
        raise ValueError(f"{path} is damaged; run kvctl login again")
    return {"endpoints": endpoints, "cacert": directory + "/ca.crt",
            "cert": directory + "/client.crt", "key": directory + "/client.key"}


class Context:
    """The name is chosen once, so kvctl context use does not move a running client."""

    def __init__(self, name: Optional[Path]) -> None:
        self._checked = -math.inf
        self._trouble = ""
        self._name = None if name is None else os.fspath(name)
        self._directory = ""
        try:
            self._name = _name_from_environment() if name is None else self._name
            if self._name and ("/" in self._name or isinstance(name, os.PathLike)):
                # Links stay unresolved, because Kubernetes updates a volume by replacing them.
                self._directory = str(pathlib.Path(self._name).absolute())
            else:
                self._path = _path_from_environment() or _path_of_account()
            self.settings = self._read()
        except (OSError, ValueError) as error:
            advice = "" if self._directory else ". To create a context, run kvctl login"
            raise Error(self._explain(error) + advice) from None

    def _explain(self, error: Exception) -> str:
        subject = "a context" if self._name is None else f"the context {self._name!r}"
        return f"cannot use {subject}: {error}"

    def _read(self) -> _Settings:
        if self._directory:
            return _settings(_read_login(self._directory))
        try:
            root = json.loads(pathlib.Path(self._path).read_bytes() or '{"contexts": {}}')
            contexts = dict(root["contexts"])
        except (ValueError, LookupError, TypeError):
            raise ValueError(f"{self._path} is not a valid contexts file") from None
        if self._name is None and not isinstance(root.get("current"), str):
            raise ValueError(f"{self._path} has no current context")
        self._name = root["current"] if self._name is None else self._name
        if not isinstance(contexts.get(self._name), dict):
            raise ValueError(f"it is not in {self._path}")
        return _settings(contexts[self._name])

    def password(self) -> str:
        """As kvctl does, this drops a byte order mark and the blank lines at the end."""
        settings = self.settings
        if not settings.password_file:
            return settings.password
        if not os.path.isfile(settings.password_file):  # a pipe could block forever
            raise ValueError(f"{settings.password_file} is not a regular file")
        line, _, rest = pathlib.Path(settings.password_file).read_bytes().partition(b"\n")
        with contextlib.suppress(UnicodeError):  # its repr() would show the password
            if not rest.strip():
                return line.decode("utf-8-sig").removesuffix("\r")
        raise ValueError(f"{settings.password_file} must have one line of UTF-8")

    def attach(self, cluster: Cluster) -> None:
        members, tls, login = cluster.members, cluster.tls, cluster.login

        def refresh() -> None:
            if self._has_changed():
                members.configure(self.settings.members(), self.settings.fixed)
                tls.locate(*self.settings.files)
                login.change_user(self.settings.user)

        members.configure(self.settings.members(), self.settings.fixed)
        members.refresh = refresh
        path = f"{self._directory}/recovery.json" if self._directory else \
            f"{self._path}-recoveries/{self._name}"
        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):  # as kvctl does
            mark = json.loads(pathlib.Path(path).read_bytes())
            seen = {parse(one, False).address for one in _endpoints(str(mark["endpoints"]))}
            if any(member.address in seen for member in members.ranked()):
                members.note_recovery(int(mark["origin"]) % 2**64,  # kvctl stores it signed
                                      *(int(mark[key]) for key in ("rank", "cluster", "revision")))

    def _has_changed(self) -> bool:
        if now() < self._checked + _CHECK_SECONDS:
            return False
        self._checked, old = now(), self.settings
        try:
            self.settings, self._trouble = self._read(), ""
        except (OSError, ValueError) as error:
            if self._trouble != str(error):
                self._trouble = str(error)
                _log.warning(f"{self._explain(error)}; keeping its previous settings")
        return self.settings != old
