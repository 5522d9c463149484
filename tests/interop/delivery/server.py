#!/usr/bin/python3 -S
"""The manual's /srv/server. It listens on $PORT, and replies with the value in $CONF/server.ini
and $CONF/sub/last.ini, or with both if they differ.

    server.py                   reads the files once, for three workers
    server.py --env             the same, but takes the value from the variable `port`
    server.py --post            one worker, which reads the files again for each POST
    server.py --reload          sends that POST
    server.py --inotify         three workers, which watch for modifications of server.ini
    server.py --watchfiles      the same with that library
    server.py --check FILE      validates a file

It imports little, because a test starts it about a hundred times.
"""

import os
import socket
import sys
import threading

IN_MODIFY = 2
CONF = os.environ["CONF"]
ADDRESS = ("127.0.0.1", int(os.environ["PORT"]))
value = ""


def read(path: str) -> str:
    with open(path, encoding="utf-8") as file:
        return str(int(file.read().removeprefix("port=")))


def load() -> None:
    global value
    value = " ".join({read(CONF + name) for name in ("/server.ini", "/sub/last.ini")})


def watch(mode: str) -> None:
    """Loads the files once the watch is established, and after each event."""
    if mode == "--inotify":
        import ctypes
        libc = ctypes.CDLL(None)
        fd = libc.inotify_init()
        assert libc.inotify_add_watch(fd, CONF.encode(), IN_MODIFY) > 0
        load()
        while True:
            if b"server.ini\0" in os.read(fd, 65536):
                load()
    import watchfiles
    for changes in watchfiles.watch(CONF, rust_timeout=200, yield_on_timeout=True):
        if not value or any(path.endswith("/server.ini") for _, path in changes):
            load()


def answer(fd: int) -> None:
    status = 200
    if os.read(fd, 65536).startswith(b"POST"):
        try:
            load()
        except ValueError:
            status = 500  # which curl --retry would repeat
    os.write(fd, f"HTTP/1.0 {status} -\r\nX-Worker: {os.getpid()}\r\n\r\n{value}".encode())


def serve(mode: str) -> None:
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind(ADDRESS)
    listener.listen()
    if mode != "--post" and os.fork():
        os.fork()
    if mode in ("--inotify", "--watchfiles"):
        threading.Thread(target=watch, args=[mode]).start()
    while True:
        fd = listener.accept()[0].detach()
        try:
            answer(fd)
        except ConnectionError as error:
            print(error, file=sys.stderr)
        os.close(fd)


def main(mode: str = "", file: str = "") -> None:
    global value
    if mode == "--check":
        read(file)
        return
    if mode == "--reload":
        os.execlp("curl", "curl", "-fsS", "-X", "POST", "http://%s:%d" % ADDRESS)
    if mode == "--env":
        value = str(int(os.environ["port"]))
    elif mode in ("", "--post"):
        load()
    serve(mode)


if __name__ == "__main__":
    main(*sys.argv[1:])
