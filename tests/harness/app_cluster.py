"""The default fixture for client libraries: a managed cluster, and an application's login.

    with AppCluster("name") as cluster:
        cluster.start_and_wait()
        client = kvd.Client(cluster.members[0].endpoint, **login_files(cluster))

The functions also accept a manually configured cluster without TLS.
"""

from typing import Any, Optional

from tests.harness.api import Api
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.managed import ManagedCluster, User

KVCTL_TIMEOUT = "30s"  # kvctl only prepares these tests, so its defaults are not their subject


class UserApi(Api):
    """Presents the user's certificate."""

    def __init__(self, endpoint: str, user: User, timeout: float = 10.0) -> None:
        self.endpoint = endpoint
        self.timeout = timeout
        self.channel = user.connect(endpoint).channel


def api_of(member: Member) -> Api:
    """As the administrator."""
    return UserApi(member.endpoint, member) if isinstance(member, User) else Api(member.endpoint)


def await_request_ids(members: Any) -> None:
    """A new member may not have applied the cluster version yet."""
    for member in members:
        with api_of(member) as api:
            eventually("request IDs are supported", lambda: api.call("kvd.v1.History/NewRequestID"))


class AppCluster(ManagedCluster):
    """The user `app` may read and write all keys, but is not an administrator."""

    app: Optional[User] = None

    def new_user(self) -> User:
        user = super().new_user()
        user.timeout = user.timeout or KVCTL_TIMEOUT
        return user

    def start_and_wait(self) -> "AppCluster":
        for member in self.members:
            member.timeout = member.timeout or KVCTL_TIMEOUT
        super().start_and_wait()
        if self.app is None:
            self.app = self.login("app")
            self.kvctl("role", "add", "app")
            self.kvctl("role", "grant-permission", "app", "readwrite", "", "--prefix")
            self.kvctl("user", "grant-role", "app", "app")
            self.wait_ready()  # every member knows the user
            await_request_ids(self.members)
        return self


def login_files(cluster: Cluster) -> dict[str, str]:
    """The application's ca_file, cert_file and key_file, if it has any."""
    app = cluster.app if isinstance(cluster, AppCluster) else None
    return app.tls_files() if app else {}
