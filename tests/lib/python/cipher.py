"""Key rings and encrypted values as FORMATS in pando-key(1) describes them, and Spring's symmetric values, with
Python's cryptography package. It shares no code with pando."""

import base64
import hashlib
import hmac
import os

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM


def read_ring(path):
    """The keys by name."""
    with open(path, encoding="ascii") as file:
        lines = [line.partition("#")[0].split() for line in file]
    return {words[1]: bytes.fromhex(words[2]) for words in lines if words[:1] == ["key"]}


def write_ring(path, keys, encrypting=None):
    """Replaces the file atomically; the path."""
    with open(os.open(f"{path}.new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as file:
        file.writelines(f"key {name} {key.hex()}\n" for name, key in keys.items())
        file.write(f"encrypt {encrypting}\n" if encrypting else "")
    os.replace(f"{path}.new", path)
    return str(path)


def key_id(key):
    return hmac.digest(key, b"pando-key-id", "sha256")[:4]


def _associated(name, path, prop):
    return f"{{cipher}}pando:1:{name}:{path}\0{prop}".encode()


def encrypt(keys, name, clear, path, prop=""):
    nonce, padded = os.urandom(12), clear + b"\x80" + bytes(-(len(clear) + 1) % 32)
    sealed = AESGCM(keys[name]).encrypt(nonce, padded, _associated(name, path, prop))
    return f"{{cipher}}pando:1:{name}:" + base64.b64encode(key_id(keys[name]) + nonce + sealed).decode()


def decrypt(keys, value, path, prop=""):
    mark, version, name, body = value.split(":")
    payload = base64.b64decode(body, validate=True)
    assert (mark, version, payload[:4]) == ("{cipher}pando", "1", key_id(keys[name])), value
    padded = AESGCM(keys[name]).decrypt(payload[4:16], payload[16:], _associated(name, path, prop))
    clear = padded.rstrip(b"\0")
    assert clear.endswith(b"\x80") and len(padded) == (len(clear) + 31) // 32 * 32, padded
    return clear[:-1]


def altered(value):
    """With one character of the encrypted text changed."""
    return value[:-30] + ("A" if value[-30] != "A" else "B") + value[-29:]


def spring_encrypt(password, clear, salt="deadbeef", iv=None):
    """Without the {cipher} in front."""
    key = hashlib.pbkdf2_hmac("sha1", password.encode(), bytes.fromhex(salt), 1024, 32)
    iv, padding = iv or os.urandom(16), 16 - len(clear) % 16
    encryptor = Cipher(algorithms.AES(key), modes.CBC(iv)).encryptor()
    return (iv + encryptor.update(clear + bytes([padding]) * padding) + encryptor.finalize()).hex()
