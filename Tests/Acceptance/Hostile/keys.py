"""Certificates of an attacker: made from nothing, or with the key on a node's stolen disk."""

import os
import pathlib
import re
import ssl
import subprocess
import tempfile

from harness.waits import until
from harness.wire import tls


def openssl(*arguments, **options):
    return subprocess.run(["openssl", *map(str, arguments)], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=60, **options).stdout


def chain_of(node):
    """The certificates that a node shows to everybody, without its own first one."""
    def shown():
        said = openssl("s_client", "-connect", node.endpoint, "-showcerts", errors="replace")
        return re.findall(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----\n", said, re.S)[1:]
    return until(f"{node} showed its certificates", shown)


class Keys:
    """A certificate in the name of node `number`, followed by the real chain of `node`.

    With `stolen`, the key in the node's directory signs it. Otherwise it signs itself. The last certificate is repeated
    until the chain has `length`.
    """

    def __init__(self, node, stolen, number=None, name=None, length=0):
        chain = chain_of(node)
        chain += chain[-1:] * (length - len(chain))
        with tempfile.TemporaryDirectory() as scratch:
            deputy, secret, own = (pathlib.Path(scratch, each) for each in ("deputy", "secret", "own"))
            signer = []
            if stolen:
                scalar = re.search(r"(?m)^key=(\w+)", (node.directory / "node.key").read_text())[1]
                secret.write_bytes(bytes.fromhex(f"30310201010420{scalar}a00a06082a8648ce3d030107"))  # RFC 5915
                deputy.write_text(chain[0])
                signer = ["-CA", deputy, "-CAkey", secret]
            made = openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
                           "-config", os.devnull, "-subj", f"/CN={name or os.urandom(32).hex()}",
                           "-addext", f"subjectAltName=URI:holdfast:node:{number or node.number}", *signer, check=True)
            own.write_text(made + "".join(chain))
            self.client, self.server = tls(), tls(ssl.PROTOCOL_TLS_SERVER)
            for context in (self.client, self.server):
                context.load_cert_chain(own)
