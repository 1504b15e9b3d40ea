"""A paramiko transport that records the host's algorithms and leaves error reporting to its caller."""

import logging
from dataclasses import dataclass
from typing import Any

import paramiko


@dataclass(frozen=True)
class AlgorithmMismatch:
    """An algorithm category, such as cipher, in which client and host have nothing in common.

    `option` is the sshd_config option that sets the host's algorithms for this category.
    """

    purpose: str
    option: str
    ours: tuple[str, ...]
    theirs: tuple[str, ...]


class Connection(paramiko.Transport):
    _offered: dict[str, Any] | None = None

    def mismatch(self) -> AlgorithmMismatch | None:
        """Return the first category without a common algorithm.

        Returns None if every category has one, or if the host has not sent its algorithms yet.
        """
        if self._offered is None:
            return None
        options = self.get_security_options()
        for purpose, option, ours, names in (
            ("key exchange", "KexAlgorithms", options.kex, ("kex_algo_list",)),
            ("host key", "HostKeyAlgorithms", options.key_types, ("server_key_algo_list",)),
            ("cipher", "Ciphers", options.ciphers, ("client_encrypt_algo_list", "server_encrypt_algo_list")),
            ("MAC", "MACs", options.digests, ("client_mac_algo_list", "server_mac_algo_list")),
        ):
            for theirs in (self._offered[name] for name in names):
                if not set(ours) & set(theirs):
                    return AlgorithmMismatch(purpose, option, tuple(ours), tuple(theirs))
        return None

    def _really_parse_kex_init(self, m: Any, ignore_first_byte: bool = False) -> dict[str, Any]:
        """Record the algorithms that the host offers, which paramiko discards when negotiation fails."""
        offered: dict[str, Any] = super()._really_parse_kex_init(m, ignore_first_byte)  # type: ignore[misc]
        self._offered = offered
        return offered

    def _log(self, _level: int, msg: Any, *args: Any) -> None:
        """Log at DEBUG only, so that errors are reported once: paramiko logs each traceback before raising."""
        super()._log(logging.DEBUG, msg, *args)  # type: ignore[misc]
