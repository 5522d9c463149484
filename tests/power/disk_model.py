"""Replays a journal, and builds the directory trees that a power cut could leave.

The model guarantees little more than POSIX does. Syncing a file makes its contents durable, but
not its name; syncing a directory makes its entries durable. Of the other changes any subset can
survive, and a write can be torn between sectors. A rename is atomic, also between directories.
"""

import collections
import dataclasses
import json
import os
import random
from typing import Any, Callable, Optional, Union

from tests.power.journal import Kind, Record

SECTOR = 512
Promises = dict[str, dict[str, Any]]
Tree = dict[str, Union["Tree", "Contents"]]


@dataclasses.dataclass
class Contents:
    """A file is zero from the end of `data` to `size`, as in a preallocated log segment."""
    data: bytearray = dataclasses.field(default_factory=bytearray)
    size: int = 0

    def write(self, offset: int, data: bytes) -> None:
        self.data.extend(bytes(max(0, offset - len(self.data))))
        self.data[offset:offset + len(data)] = data
        self.size = max(self.size, offset + len(data))

    def apply(self, record: Record) -> None:
        if record.kind == Kind.WRITE:
            self.write(record.number, record.data)
        else:
            del self.data[record.number:]
            self.size = record.number

    def copy(self) -> "Contents":
        return Contents(bytearray(self.data), self.size)


class Loss:
    """Decides which unsynced changes survive. The policy "mixed" differs from file to file."""
    POLICIES = ("none", "all", "prefix", "subset", "torn")

    def __init__(self, files: str, directories: str, seed: int = 0) -> None:
        self.files = files
        self.directories = directories
        self.random = random.Random(seed)

    def __str__(self) -> str:
        return "unsynced writes kept: %s; directory changes kept: %s" % (
            self.files, self.directories)

    def resolve(self, policy: str) -> str:
        return self.random.choice(self.POLICIES) if policy == "mixed" else policy

    def survivors(self, policy: str, changes: list) -> list:
        if policy in ("none", "all"):
            return changes if policy == "all" else []
        if policy == "prefix":
            return changes[:self.random.randint(0, len(changes))]
        share = self.random.choice((0.3, 0.6, 0.9))
        return [change for change in changes if self.random.random() < share]


class File:
    def __init__(self, path: str, contents: Contents) -> None:
        self.path = path
        self.durable = contents
        self.pending: list[Record] = []

    def sync(self, began: int) -> None:
        while self.pending and self.pending[0].position < began:
            self.durable.apply(self.pending.pop(0))

    def after(self, loss: Loss) -> Contents:
        contents = self.durable.copy()
        policy = loss.resolve(loss.files)
        changes = self.pending
        if policy == "torn":
            changes = [sector for record in changes for sector in sectors(record)]
        for record in loss.survivors(policy, changes):
            contents.apply(record)
        if policy == "torn":  # the new size can arrive without the data
            contents.size = max([contents.size] + [
                record.number + len(record.data) for record in self.pending])
        return contents


def sectors(record: Record) -> list[Record]:
    if record.kind != Kind.WRITE:
        return [record]
    start, end = record.number, record.number + len(record.data)
    edges = [start, *range(start - start % SECTOR + SECTOR, end, SECTOR), end]
    return [record._replace(number=low, data=record.data[low - start:high - start])
            for low, high in zip(edges, edges[1:])]


@dataclasses.dataclass(eq=False)
class Change:
    """One atomic change of directory entries. An entry that becomes None is removed."""
    position: int
    entries: list[tuple["Directory", str, Optional["Node"]]]
    synced: bool = False


class Directory:
    def __init__(self, path: str) -> None:
        self.path = path
        self.current: dict[str, Optional[Node]] = {}
        self.initial: dict[str, Optional[Node]] = {}
        self.changes: list[Change] = []

    def sync(self, began: int) -> None:
        for change in self.changes:
            change.synced |= change.position < began

    def after(self, loss: Loss, decided: dict[Change, bool]) -> dict[str, "Node"]:
        undecided = [change for change in self.changes
                     if not change.synced and change not in decided]
        kept = set(loss.survivors(loss.resolve(loss.directories), undecided))
        decided.update((change, change in kept) for change in undecided)
        entries = dict(self.initial)
        for change in self.changes:
            if change.synced or decided[change]:
                entries.update((name, node) for directory, name, node in change.entries
                               if directory is self)
        return {name: node for name, node in sorted(entries.items()) if node is not None}


Node = Union[File, Directory]


class Disk:
    """Starts from the files below `root`, which count as durable."""

    def __init__(self, root: str) -> None:
        self.nodes: dict[int, Any] = {}
        self.promises: Promises = collections.defaultdict(dict)
        self.drops_sync: Optional[Callable[[str], Any]] = None
        self.root = self.load(root, "")

    def load(self, root: str, path: str) -> Any:
        inode = os.stat(root + path).st_ino
        if os.path.isdir(root + path):
            directory = self.nodes[inode] = Directory(path)
            directory.initial = {name: self.load(root, path + "/" + name)
                                 for name in os.listdir(root + path)}
            directory.current = dict(directory.initial)
        elif inode not in self.nodes:
            self.nodes[inode] = File(path, read_file(root + path))
        return self.nodes[inode]

    def apply(self, record: Record) -> str:
        """Returns a description of the record."""
        if record.kind == Kind.PROMISE:
            table, key, value = json.loads(record.data)
            self.promises[table][key] = value
            return "promise %s %s" % (table, key)
        assert record.inode in self.nodes, "the recorder missed the creation of a file"
        node = self.nodes[record.inode]
        path = node.path or "/"
        if record.kind in (Kind.WRITE, Kind.RESIZE):
            node.pending.append(record)
        elif record.kind != Kind.SYNC:
            path = self.change_entries(node, record)
        elif not (self.drops_sync and self.drops_sync(path)):
            node.sync(record.number)
        return "%s %s" % (record.kind.name.lower(), path)

    def change_entries(self, directory: Directory, record: Record) -> str:
        name, _, new_name = record.data.decode().partition("/")
        path = directory.path + "/" + name
        if record.kind == Kind.CREATE:
            self.nodes[record.number] = File(path, Contents())
        elif record.kind == Kind.MKDIR:
            self.nodes[record.number] = Directory(path)
        change = Change(record.position, [(directory, name, None)])
        if record.kind == Kind.RENAME:
            target, moved = self.nodes[record.number], directory.current[name]
            assert moved is not None, "the recorder missed the creation of " + path
            moved.path = target.path + "/" + new_name
            change.entries.append((target, new_name, moved))
        elif record.kind != Kind.UNLINK:
            change.entries = [(directory, name, self.nodes[record.number])]
        for changed, entry, node in change.entries:
            changed.current[entry] = node
            if changed.changes[-1:] != [change]:
                changed.changes.append(change)
        return path

    def after(self, loss: Loss) -> Tree:
        """The tree after a power cut now. Hard links share their Contents."""
        decided: dict[Change, bool] = {}
        files: dict[File, Contents] = {}

        def visit(node: Node) -> Any:
            if isinstance(node, Directory):
                return {name: visit(inner) for name, inner in node.after(loss, decided).items()}
            if node not in files:
                files[node] = node.after(loss)
            return files[node]

        return visit(self.root)


def read_file(path: str) -> Contents:
    with open(path, "rb") as file:
        size = os.fstat(file.fileno()).st_size
        end = 0
        try:
            while True:
                end = os.lseek(file.fileno(), os.lseek(file.fileno(), end, os.SEEK_DATA),
                               os.SEEK_HOLE)
        except OSError:  # no more data
            return Contents(bytearray(os.pread(file.fileno(), end, 0)), size)


def write_tree(tree: Tree, path: str, written: Optional[dict[int, str]] = None) -> None:
    written = {} if written is None else written
    os.makedirs(path, 0o700)
    for name, node in tree.items():
        inner = os.path.join(path, name)
        if isinstance(node, dict):
            write_tree(node, inner, written)
        elif id(node) in written:
            os.link(written[id(node)], inner)
        else:
            written[id(node)] = inner
            with open(os.open(inner, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                file.write(node.data)
                file.truncate(node.size)


def differences(tree: Tree, path: str) -> list[str]:
    """The paths at which the real directory differs from the tree."""
    names = set(os.listdir(path))
    found = [os.path.join(path, name) for name in names ^ set(tree)]
    for name in names & set(tree):
        node, inner = tree[name], os.path.join(path, name)
        if isinstance(node, dict):
            found += differences(node, inner)
        else:
            real = read_file(inner)
            length = max(len(real.data), len(node.data))
            if real.size != node.size or \
                    real.data.ljust(length, b"\0") != node.data.ljust(length, b"\0"):
                found.append(inner)
    return found
