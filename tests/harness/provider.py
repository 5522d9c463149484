"""A mock OpenID Connect provider: keys, their JWKS file and signed tokens. It uses openssl."""

import base64
import json
import os
import subprocess
import time

SIZES = {"ES256": 32}  # bytes of each integer in a signature
KINDS = {"RS256": ["RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
         "ES256": ["EC", "-pkeyopt", "ec_paramgen_curve:P-256"], "EdDSA": ["ED25519"]}


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*words, data=b""):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=True,
                          timeout=60).stdout


def raw_signature(der, size):
    """Converts openssl's ASN.1 signature to two fixed-length integers."""
    at, numbers = 2 if der[1] < 0x80 else 3, b""
    for _ in range(2):
        length = der[at + 1]
        number = der[at + 2:at + 2 + length]
        numbers += int.from_bytes(number, "big").to_bytes(size, "big")
        at += 2 + length
    return numbers


class Key:
    def __init__(self, folder, name, method):
        self.name = name
        self.method = method
        self.private = os.path.join(folder, name + ".key")
        self.public = os.path.join(folder, name + ".pem")
        openssl("genpkey", "-algorithm", *KINDS[method], "-out", self.private)
        openssl("pkey", "-in", self.private, "-pubout", "-out", self.public)

    def jwk(self):
        der = openssl("pkey", "-in", self.private, "-pubout", "-outform", "DER")
        if self.method == "RS256":
            said = openssl("rsa", "-in", self.private, "-noout", "-modulus").split(b"=")[1]
            kind = {"kty": "RSA", "n": b64(bytes.fromhex(said.decode())), "e": "AQAB"}
        elif self.method == "ES256":
            kind = {"kty": "EC", "crv": "P-256", "x": b64(der[-64:-32]), "y": b64(der[-32:])}
        else:
            kind = {"kty": "OKP", "crv": "Ed25519", "x": b64(der[-32:])}
        return dict(kind, kid=self.name, use="sig", alg=self.method)

    def sign(self, text):
        if self.method == "EdDSA":  # needs a seekable file
            path = self.private + ".text"
            with open(path, "wb") as file:
                file.write(text)
            return openssl("pkeyutl", "-sign", "-inkey", self.private, "-rawin", "-in", path)
        signature = openssl("dgst", "-sha256", "-sign", self.private, data=text)
        size = SIZES.get(self.method)
        return raw_signature(signature, size) if size else signature


def token(key, claims, seconds=600, **header):
    """Unless the claims have an expiry, the token is valid for this many seconds."""
    said = dict({"exp": int(time.time()) + seconds}, **claims)
    header = dict({"alg": key.method, "typ": "JWT", "kid": key.name}, **header)
    text = "%s.%s" % (b64(json.dumps(header).encode()), b64(json.dumps(said).encode()))
    return "%s.%s" % (text, b64(key.sign(text.encode())))


def publish(path, *keys):
    """Replaces the file atomically, as a key download job would."""
    with open(path + ".new", "w", encoding="ascii") as file:
        json.dump({"keys": [key.jwk() for key in keys]}, file)
    os.rename(path + ".new", path)
