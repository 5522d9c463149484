"""A managed cluster whose members and users run the programs of different versions."""

import os

from tests.compat.versions import VersionedMember
from tests.harness.cluster import SERVER
from tests.harness.managed import ManagedCluster, ManagedMember, User, run
from tests.harness.secure import KVCTL


def kvctl_of(server):
    return KVCTL if server == SERVER else os.path.join(os.path.dirname(server), "kvctl")


class VersionedUser(User):
    """Runs the kvctl that belongs to `server`."""

    timeout = "30s"
    server = SERVER

    def kvctl(self, *arguments, check=True, stdin=""):
        return run([kvctl_of(self.server), *arguments], self.environment, check, stdin)


class VersionedManagedMember(ManagedMember, VersionedUser, VersionedMember):
    """Assigning `server` installs that version's kvd and kvctl on the member's machine."""


class VersionedManagedCluster(ManagedCluster):
    member_type = VersionedManagedMember

    def new_user(self):
        """With the first member's version."""
        user = VersionedUser(super().new_user().dir)
        user.server = self.members[0].server
        return user

    def add_writer(self, name):
        """Creates a user who may read and write the keys below NAME/."""
        for command in ("user add {0} --no-password", "role add {0}", "user grant-role {0} {0}",
                        "role grant-permission {0} readwrite {0}/ --prefix"):
            self.kvctl(*command.format(name).split())
