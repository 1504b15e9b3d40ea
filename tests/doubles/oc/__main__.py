"""oc VERB...: on failure, print one line to stderr and exit with 1."""

import codecs
import ssl
import sys
import tempfile

from doubles.oc import verbs
from doubles.oc.adm import adm, help_text
from doubles.oc.arguments import parse
from doubles.oc.client import Api
from doubles.oc.failures import OcError

_VERBS = {
    "get": verbs.get,
    "patch": verbs.patch,
    "delete": verbs.delete,
    "apply": verbs.apply,
    "create": verbs.create,
    "adm": adm,
}


def warm_up() -> None:
    """Initialize what the standard library sets up on first use, so that forked calls inherit it."""
    parse(["get", "nodes", "-o", "name", "--request-timeout=1s"])
    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    codecs.lookup("idna")
    tempfile.gettempdir()


def main() -> int:
    try:
        options = parse(sys.argv[1:])
        verb = _VERBS.get(options.words[0] if options.words else "")
        if verb is None:
            raise OcError(f'Error: unknown command "{" ".join(options.words[:1])}" for "oc"')
        if options.help:
            sys.stdout.write(help_text(options.words))
            return 0
        verb(Api.from_kubeconfig(options.kubeconfig, options.request_timeout or None), options)
    except OcError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
