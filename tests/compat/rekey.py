"""Samples contain no private keys: each key file holds only the public key. This module generates
new keys for an unpacked sample, and updates the certificates and trust files that refer to the old
ones. Certificates keep their names and extensions, and are valid from now on.

Data directories and backups stay unchanged, so they still list the old keys. Endorsements keep
their old signatures.
"""

import hashlib
import pathlib
import ssl
import tempfile

from tests.harness import api
from tests.harness.enrolling import openssl

SEAL_TAG = b"\x7d"  # a trust file ends with this byte and its CRC-32C
SEAL_SIZE = 5


def remove_private_keys(directory):
    for path in pathlib.Path(directory).rglob("*.key"):
        path.write_bytes(openssl("pkey", "-in", str(path), "-pubout"))


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def der_of(pem):
    return ssl.PEM_cert_to_DER_cert(pem.decode().replace("PUBLIC KEY", "CERTIFICATE"))


def replace_fields(message, replacements):
    for field, value in message.ListFields():
        is_repeated = field.label == field.LABEL_REPEATED
        if field.message_type is not None:
            for part in value if is_repeated else [value]:
                replace_fields(part, replacements)
        elif field.type == field.TYPE_BYTES and not is_repeated:
            setattr(message, field.name, replacements.get(value, value))


class NewKeys:
    """For the files of one cluster, which has one CA."""

    def __init__(self, folder):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="keys-", dir=folder))
        self.private = {}  # the new key's file, by the old public key
        self.replacements = {}  # of the bytes fields in trust files
        self.ca = self.folder / "ca.crt"
        self.ca_key = None

    def install(self, directory, key=None):
        """The first directory must be a member's. `key` is a PEM key to use instead of generating
        one, for a directory with a single key."""
        directory = pathlib.Path(directory)
        for path in directory.rglob("*.key"):
            path.write_bytes(self.key_for(path.read_bytes(), key).read_bytes())
        if self.ca_key is None:
            self.replace_ca(directory / "trust")
        for path in directory.rglob("*.crt"):
            path.write_bytes(self.ca.read_bytes() if path.name == "ca.crt" else self.reissue(path))
        for path in directory.glob("trust/trust"):
            file = api.message("kvd.command.TrustFile").FromString(path.read_bytes()[:-SEAL_SIZE])
            replace_fields(file, self.replacements)
            data = file.SerializeToString()
            path.write_bytes(data + SEAL_TAG + crc32c(data).to_bytes(4, "little"))

    def key_for(self, public_pem, key):
        old = der_of(public_pem)
        if old not in self.private:
            path = self.private[old] = self.folder / ("%d.key" % len(self.private))
            path.write_bytes(key or openssl("genpkey", "-algorithm", "EC", "-pkeyopt",
                                            "ec_paramgen_curve:P-256"))
            new = openssl("pkey", "-in", str(path), "-pubout", "-outform", "DER")
            self.replacements[old] = new
            self.replacements[hashlib.sha256(old).digest()] = hashlib.sha256(new).digest()
        return self.private[old]

    def replace_ca(self, trust_dir):
        old = (trust_dir / "ca.crt").read_bytes()
        self.ca_key = self.key_of_certificate(old)
        self.ca.write_bytes(openssl("x509", "-key", str(self.ca_key), "-days", "36500", data=old))
        self.replacements[der_of(old)] = der_of(self.ca.read_bytes())

    def key_of_certificate(self, pem):
        der = der_of(pem)
        return next(path for public, path in self.private.items() if public in der)

    def reissue(self, path):
        old = path.read_bytes()
        key = ("-key", str(self.key_of_certificate(old)))
        extensions = ("-copy_extensions", "copyall")
        request = openssl("x509", "-x509toreq", *key, *extensions,
                          data=openssl("x509", *key, data=old))
        return openssl("x509", "-req", *extensions, "-CA", str(self.ca), "-CAkey", str(self.ca_key),
                       "-days", "365", data=request)
