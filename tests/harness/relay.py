"""A TCP relay on loopback that can drop its connections or stall those with large uploads."""

import select
import socket
import threading
from typing import Any, Dict, Optional

from tests.harness import ports
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.managed import ManagedMember


class Relay:
    def __init__(self, target_port: int, port: int = 0) -> None:
        self.target_port = target_port
        self.port = port or ports.take()
        self.cut = False
        self.upload_limit: Optional[int] = None  # a connection stalls after so many bytes
        self.stalled = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with self.listener:
            while True:
                try:
                    near, _ = self.listener.accept()
                except OSError:
                    return
                threading.Thread(target=self.pump, args=(near,), daemon=True).start()

    def forwards(self, client: socket.socket, is_upload: bool, data: bytes) -> bool:
        """A subclass can delay or drop data here."""
        return True

    def pump(self, near: socket.socket) -> None:
        uploaded = 0
        try:
            with near, socket.create_connection(("127.0.0.1", self.target_port)) as far:
                while not self.cut:
                    stalls = self.upload_limit is not None and uploaded > self.upload_limit
                    if stalls:
                        self.stalled.set()
                    for source in select.select([far] if stalls else [near, far], [], [], 0.1)[0]:
                        data = source.recv(65536)
                        if not data:
                            return
                        uploaded += len(data) if source is near else 0
                        if self.forwards(near, source is near, data):
                            (far if source is near else near).sendall(data)
        except OSError:
            pass  # either side may reset the connection

    def close(self) -> None:
        self.cut = True
        self.listener.shutdown(socket.SHUT_RDWR)


class RelayedMember(Member):
    """The other members reach it through a relay."""

    def __init__(self, name: str, folder: str, server: str) -> None:
        super().__init__(name, folder, server)
        self.relay = Relay(self.peer_port)

    def options(self, initial_cluster: str, token: str) -> Dict[str, str]:
        return dict(super().options(initial_cluster, token),
                    **{"--listen-peer-urls": super().peer_url})

    @property
    def peer_url(self) -> str:
        return "http://127.0.0.1:%d" % self.relay.port

    def isolate(self) -> None:
        self.relay.cut = True
        eventually("it has lost its leader", lambda: self.client.status().leader == 0)

    def close(self, keep: bool = False) -> None:
        super().close(keep)
        self.relay.close()


class RelayedCluster(Cluster):
    member_type = RelayedMember


class RelayedManagedMember(ManagedMember):
    """Its advertised peer port is a relay's from its first start on; kvd join listens there."""

    relay: Optional[Relay] = None
    isolate: Any = RelayedMember.isolate

    def start(self, options: Dict[str, Any]) -> None:
        self.relay = self.relay or Relay(ports.take(), self.peer_port)
        super().start({**options,
                       "--listen-peer-urls": "https://" + self.address(self.relay.target_port)})

    def close(self, keep: bool = False) -> None:
        super().close(keep)
        if self.relay:
            self.relay.close()


class RelayedAppCluster(AppCluster):
    member_type = RelayedManagedMember
