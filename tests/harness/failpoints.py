"""Clusters that run the build with failpoints."""

import os

from tests.harness.cluster import ROOT, Cluster

BREAKABLE = os.path.join(ROOT, "build", "fail", "kvd")


class Breakable(Cluster):
    """Members whose failpoints the test arms while they run."""

    def __init__(self, name, size=3):
        super().__init__(name, size=size, server=BREAKABLE)
        for member in self.members:
            member.variables["KVD_FAILPOINT_FILE"] = self.file_of(member)

    def file_of(self, member):
        return os.path.join(self.folder, member.name + ".failpoints")

    def arm(self, member, text):
        draft = self.file_of(member) + ".draft"
        with open(draft, "w", encoding="ascii") as file:
            file.write(text + "\n")
        os.rename(draft, self.file_of(member))
