"""A fixture with the files of a real login, fake members, and one library's reader."""

import os
import pathlib
import shutil

import grpc

from tests.harness import ports
from tests.harness.app_cluster import AppCluster
from tests.harness.secure import read
from tests.lib.fake_member import NEW_CLUSTER, FakeMember
from tests.lib.readers import Reader


class ClientFiles:
    """A test class inherits from this, and sets `build` to a function of readers.py."""

    @classmethod
    def setUpClass(cls):
        cls.command = cls.build()
        cluster = cls.enterClassContext(AppCluster("files-" + cls.__name__, 1))
        cls.member = member = cluster.start_and_wait().members[0]
        cls.folder, cls.user = cluster.folder, cluster.new_user()
        cls.dir = pathlib.Path(cls.user.dir)
        cls.login = cls.dir / "login"
        cls.user.kvctl("login", cluster.invite("--user", "app"), "--name", "app",
                       "--dir", str(cls.login))
        cls.original = shutil.copytree(cls.dir, cls.folder + "/original")
        member.kill()

        key, cert, ca = (read(os.path.join(member.trust_dir, name))
                         for name in ("member.key", "member.crt", "ca.crt"))
        cls.fakes = {name: FakeMember(name, "127.0.0.1:%d" % ports.take()) for name in "ab"}
        cls.fakes["tls"] = FakeMember("tls", member.endpoint,
                                      grpc.ssl_server_credentials([(key, cert)], ca, True))
        for fake in cls.fakes.values():
            cls.addClassCleanup(fake.stop)

    def start_reader(self, **variables):
        reader = Reader(self.command, self.folder,
                        dict(variables, KVCTL_CONTEXTS_FILE=self.user.contexts_file))
        self.addCleanup(reader.close)
        return reader

    def claim(self, identity):
        for fake in self.fakes.values():
            fake.identity = identity

    def reset(self):
        shutil.rmtree(self.dir)
        shutil.copytree(self.original, self.dir)
        self.claim(NEW_CLUSTER)
