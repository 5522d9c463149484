#!/usr/bin/python3
"""A web server that knows nothing of kvd. It reads DIR/app.json on POST /-/reload.

    app.py DIR PORT
"""

import contextlib
import http.server
import json
import pathlib
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    greeting: str | None = None

    @classmethod
    def load(cls) -> None:
        """Opens the file by its path each time, because a release replaces the file."""
        config = json.loads(pathlib.Path(sys.argv[1], "app.json").read_bytes())
        if not isinstance(config, dict) or not isinstance(config.get("greeting"), str):
            raise ValueError('app.json needs the string "greeting"')
        cls.greeting = config["greeting"]

    def do_GET(self) -> None:
        if self.greeting is None:
            self.reply(503, "not configured yet")
        else:
            self.reply(200, self.greeting)

    def do_POST(self) -> None:
        if self.path != "/-/reload":
            self.reply(404, "not found")
            return
        try:
            self.load()
        except (OSError, ValueError) as error:
            self.reply(422, str(error))  # the sidecar reverts the release and reports it
        else:
            self.reply(200, "reloaded")

    def reply(self, status: int, text: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(text.encode() + b"\n")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: app.py DIR PORT")
    with http.server.HTTPServer(("127.0.0.1", int(sys.argv[2])), Handler) as server:
        with contextlib.suppress(FileNotFoundError, ValueError):  # there is no good release yet
            Handler.load()
        server.serve_forever()


if __name__ == "__main__":
    main()
