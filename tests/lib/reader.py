"""Reads a key through a context with the Python package (see readers.py)."""

import sys

import kvd


def main():
    client = None
    for line in sys.stdin:
        command, _, argument = line.rstrip("\n").partition(" ")
        try:
            if command == "get":
                print("ok", client.get("key", timeout=int(argument) / 1000).value.decode())
                continue
            if client:
                client.close()
            client = kvd.Client.from_context(argument or None)
            print("ok")
        except kvd.Error as error:
            print("error", " ".join(str(error).splitlines()))


if __name__ == "__main__":
    main()
