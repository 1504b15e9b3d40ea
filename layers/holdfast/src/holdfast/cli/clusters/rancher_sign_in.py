"""Sign in to Rancher. The API token is never passed as an argument, since it would show up in the process list."""

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from holdfast.cli.context import Session
from holdfast.errors import InvalidInputError

if TYPE_CHECKING:
    from holdfast.adapters.rancher.base import Rancher
    from holdfast.models.credentials import RancherKey

TOKEN_VARIABLE = "HOLDFAST_RANCHER_TOKEN"  # noqa: S105 - the name of a variable
_MAX_TOKEN_BYTES = 65_536

CredentialsOption = Annotated[
    str,
    typer.Option(
        "--credentials",
        metavar="NAME",
        help=(
            "Stored secret that holds a Rancher API token. Without this option, the token is read from "
            f"${TOKEN_VARIABLE}, standard input or a prompt."
        ),
    ),
]
CaOption = Annotated[
    Path | None,
    typer.Option("--ca", metavar="FILE", help="CA certificate of the Rancher server, if its CA is private."),
]


def sign_in(session: Session, url: str, credentials: str, ca: Path | None) -> "Rancher":
    """Return a Rancher client.

    Raises InvalidInputError `rancher_url_invalid`, `rancher_token_missing` or `rancher_ca_invalid`, PermanentError
    `secret_malformed`, or an error from reading the secret.
    """
    from holdfast.adapters.rancher.addresses import rancher_url
    from holdfast.models.credentials import KubernetesAccess
    from holdfast.runtime.wiring.rancher import rancher_client

    server = rancher_url(url)
    authority = None if ca is None else _read_ca(ca)
    key = session.services.credentials.rancher(credentials) if credentials else _read_token(session)
    return rancher_client(
        KubernetesAccess.model_validate({"server": server, "token": key.token, "ca": authority or key.ca})
    )


def _read_token(session: Session) -> "RancherKey":
    from holdfast.adapters.credentials.decoding import decode_text
    from holdfast.adapters.credentials.formats import parse_rancher_key

    if token := os.environ.get(TOKEN_VARIABLE, ""):
        return parse_rancher_key(f"in {TOKEN_VARIABLE}", token)
    if session.is_interactive():
        return parse_rancher_key("from the prompt", session.ask_hidden("Rancher API token (hidden)"))
    data = sys.stdin.buffer.read(_MAX_TOKEN_BYTES)
    if not data.strip():
        raise InvalidInputError(
            "rancher_token_missing",
            "no API token for Rancher",
            hint=f"set {TOKEN_VARIABLE}, pipe the token in, or store it as a secret and pass --credentials NAME",
        )
    return parse_rancher_key("from standard input", decode_text(data) or "")


def _read_ca(path: Path) -> str:
    """Read the CA certificates as normalized PEM, ignoring any byte-order mark and extra whitespace."""
    from holdfast.models.pem import certificates

    try:
        with path.open("rb") as file:
            return certificates(file.read(1 << 20).decode("latin-1"))
    except OSError as error:
        reason = str(error.strerror)
    except ValueError as error:
        reason = f"it {error}"
    raise InvalidInputError("rancher_ca_invalid", f"{path}: {reason}", hint="pass the CA certificate as PEM")
