"""A client of the JSON gateway."""

import base64
import http.client
import json


def b64(text):
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


class Rest:
    """One persistent connection."""

    def __init__(self, member, timeout=10):
        self.connection = http.client.HTTPConnection("127.0.0.1", member.client_port,
                                                     timeout=timeout)
        self.headers = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def open(self, path, body="", **more):
        """The response, with its body unread."""
        body = body if isinstance(body, (str, bytes)) else json.dumps(body)
        self.connection.request("POST", "/v3/" + path, body, self.headers, **more)
        return self.connection.getresponse()

    def call(self, path, body="", **more):
        """Status and JSON."""
        reply = self.open(path, body, **more)
        text = reply.read().decode()
        lines = [json.loads(line) for line in text.splitlines()]
        return reply.status, lines[0] if len(lines) == 1 else lines
