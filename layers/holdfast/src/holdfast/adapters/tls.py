"""Load a client's certificate and private key from memory, although `ssl` only accepts files."""

import ssl

from holdfast.adapters.system import secret_file


def load_key_pair(context: ssl.SSLContext, certificate: str, key: str) -> None:
    """Load a PEM certificate and its key into the context. Raises ssl.SSLError if they are invalid.

    The key never touches the disk on Lambda and most Linux systems. Where Python has no `memfd_create` (macOS,
    conda-forge's builds), it is briefly stored in a file that only the user can read.
    """
    with secret_file(f"{certificate}\n{key}\n") as path:
        context.load_cert_chain(path)
