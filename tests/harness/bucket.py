"""An object store with as much of S3's protocol as `rclone copy` needs.

As in S3, an object appears only when it is complete. The store remembers the order of all uploads,
so a test can obtain its content at any earlier moment.
"""

import email.utils
import hashlib
import http.server
import pathlib
import threading
import time
import urllib.parse
from typing import Any, NamedTuple

DENIED = b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"


class Upload(NamedTuple):
    name: str  # with the bucket's name
    content: bytes
    metadata: dict[str, str]
    client: str  # its User-Agent
    time: float


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "Bucket"

    @property
    def name(self) -> str:
        return urllib.parse.unquote(urllib.parse.urlsplit(self.path).path).strip("/")

    def reply(self, status: int, headers: dict[str, str], body: bytes = b"") -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_HEAD(self) -> None:
        found = self.server.objects.get(self.name)
        if self.server.denies or found is None:
            self.reply(403 if self.server.denies else 404 if "/" in self.name else 200, {})
            return
        self.reply(200, {**found.metadata, "Content-Length": str(len(found.content)),
                         "Last-Modified": email.utils.formatdate(found.time, usegmt=True)})

    def do_PUT(self) -> None:
        size = int(self.headers.get("Content-Length", "0"))
        content = self.rfile.read(size)
        if self.server.denies or len(content) < size:
            self.reply(403, {}, DENIED)
            return
        metadata = {name: value for name, value in self.headers.items()
                    if name.lower().startswith("x-amz-meta-")}
        if "X-Amz-Copy-Source" in self.headers:  # onto itself, to set the modification time
            self.server.objects[self.name].metadata.update(metadata)
            self.reply(200, {}, b"<CopyObjectResult></CopyObjectResult>")
            return
        tag = {"ETag": '"%s"' % hashlib.md5(content).hexdigest()}
        if "/" in self.name:
            self.server.add(Upload(self.name, content, {**metadata, **tag},
                                   self.headers["User-Agent"], time.time()))
        self.reply(200, tag)

    def log_message(self, *_: Any) -> None:
        pass


class Bucket(http.server.ThreadingHTTPServer):
    """It cannot list its objects, so a client that tries fails."""

    request_queue_size = 128

    def __init__(self, host: str) -> None:
        super().__init__((host, 0), Handler)
        self.url = "http://%s:%d" % (host, self.server_port)
        self.denies = False
        self.uploads: list[Upload] = []
        self.objects: dict[str, Upload] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def add(self, upload: Upload) -> None:
        self.uploads.append(upload)
        self.objects[upload.name] = upload

    def download(self, n_uploads: int, directory: pathlib.Path) -> None:
        """Writes the objects as they were after so many uploads."""
        for upload in self.uploads[:n_uploads]:
            path = directory / upload.name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(upload.content)

    def close(self) -> None:
        self.shutdown()
        self.server_close()
