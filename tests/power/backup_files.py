"""What the file names in a member's backup subdirectory say; see docs/backup.md."""

import datetime
import glob
import os
import re
from typing import NamedTuple

from tests.power.testbed import Member, Options, Testbed

NAME = re.compile(r"(\d{8}T[\d.]+Z)-r(\d+)-i(?:\d+-)?(\d+)\.(db|log)")


class BackupFile(NamedTuple):
    seconds: float
    revision: int
    index: int


def subdirectory(member: Options) -> str:
    """A pattern for glob."""
    return os.path.join(member["backup-dir"], member["name"] + "-*")


def files(directory: str, kind: str) -> list[BackupFile]:
    """The full backups ("db") or the archives ("log")."""
    names = [NAME.fullmatch(os.path.basename(path)) for path in glob.glob(directory + "/*." + kind)]
    return [BackupFile(datetime.datetime.strptime(name[1], "%Y%m%dT%H%M%S.%f%z").timestamp(),
                       int(name[2]), int(name[3])) for name in names if name]


def complete_until(directory: str) -> BackupFile:
    """The point that kvd has declared archived, without a revision."""
    for path in glob.glob(directory + "/until"):
        with open(path, "rb") as file:
            if found := re.match(rb"(\d+) +(\d+) ", file.read()):
                return BackupFile(int(found[1]) / 1000, 0, int(found[2]))
    return BackupFile(0, 0, 0)


def archived_revision(directory: str) -> int:
    index = complete_until(directory).index
    return max((file.revision for file in files(directory, "log") if file.index <= index),
               default=0)


def wait_for_archive(bed: Testbed, member: Member) -> None:
    """Until it has all entries that the member has applied so far."""
    index = int(bed.call(member, "maintenance/status")["raftAppliedIndex"])
    bed.until("%s archives entry %d" % (member.name, index),
              lambda: complete_until(subdirectory(member.options)).index >= index)


def last_archived_seconds(directory: str) -> float:
    return max(file.seconds for file in files(directory, "log") + [complete_until(directory)])
