"""The identity of a data folder's user."""

import os
import pwd
import socket

from holdfast.adapters.identity.proof import unproven


class UserIdentity:
    def caller(self) -> str:
        """Return USER@HOST. A user without a name, as in a container, is identified by their id."""
        try:
            user = pwd.getpwuid(os.geteuid()).pw_name
        except KeyError:
            user = str(os.geteuid())
        return f"{user}@{socket.gethostname()}"

    def signer(self, proof: str, purpose: str) -> str:  # noqa: ARG002 - part of the contract
        raise unproven("only an installation on AWS can check it")
