"""Inspects certificates with the openssl program."""

import ssl
import tempfile

from . import system


def covers(path: str, host: str) -> bool:
    return "does match" in _print(path, "-checkhost", host)


def is_self_signed(path: str) -> bool:
    return _print(path, "-subject_hash") == _print(path, "-issuer_hash")


def is_trusted(path: str, host: str) -> bool:
    """Returns whether this machine's certificate authorities accept a chain for `host`."""
    return system.run("openssl", "verify", "-verify_hostname", host, "-untrusted", path, path).succeeded


def expiry(chain: str) -> int:
    """Returns the Unix time at which the first certificate in a PEM text expires, or 0 if there is none."""
    with tempfile.NamedTemporaryFile("w", errors="replace") as file:
        file.write(chain)
        file.flush()
        name, _, time = _print(file.name, "-enddate").partition("=")

    return int(ssl.cert_time_to_seconds(time)) if name == "notAfter" else 0


def _print(path: str, *options: str) -> str:
    return system.run("openssl", "x509", "-noout", "-in", path, *options).output
