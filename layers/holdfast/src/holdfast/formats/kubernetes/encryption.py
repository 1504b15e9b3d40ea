"""Encryption at rest: the keys of an EncryptionConfiguration, and the values that they decrypt.

A value is `k8s:enc:PROVIDER:v1:KEY NAME:` followed by

    aescbc       a 16-byte IV and AES-CBC with PKCS#7 padding; not authenticated
    aesgcm       a 12-byte nonce and AES-GCM, with the etcd key as additional data
    secretbox    a 24-byte nonce and XSalsa20-Poly1305

(Source: apiserver `storage/value/encrypt`.)
"""

import base64
import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import yaml
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from holdfast.errors import InvalidInputError, PermanentError
from holdfast.formats.kubernetes.stored import PLAINTEXT_PREFIXES, encryption_of

MAX_CONFIG_BYTES = 256 * 1024
_KINDS = ("EncryptionConfiguration", "EncryptionConfig")  # the second name was used before Kubernetes 1.13
_WRONG_KEYS_HINT = "Pass the configuration that the API server used at that time: --encryption-config FILE."


def _aescbc(secret: bytes, body: bytes, _etcd_key: bytes) -> bytes:
    cipher = Cipher(algorithms.AES(secret), modes.CBC(body[:16])).decryptor()
    padding = PKCS7(128).unpadder()
    return padding.update(cipher.update(body[16:]) + cipher.finalize()) + padding.finalize()


def _aesgcm(secret: bytes, body: bytes, etcd_key: bytes) -> bytes:
    return AESGCM(secret).decrypt(body[:12], body[12:], etcd_key)


def _secretbox(secret: bytes, body: bytes, _etcd_key: bytes) -> bytes:
    return SecretBox(secret).decrypt(body)


_PROVIDERS: dict[str, Callable[[bytes, bytes, bytes], bytes]] = {
    "aescbc": _aescbc,
    "aesgcm": _aesgcm,
    "secretbox": _secretbox,
}


@dataclass(frozen=True)
class EncryptionKey:
    provider: str
    name: str
    secret: bytes = field(repr=False)

    @property
    def label(self) -> str:
        return f"{self.provider}:{self.name}"

    @property
    def prefix(self) -> bytes:
        return f"k8s:enc:{self.provider}:v1:{self.name}:".encode(errors="replace")

    def decrypt(self, etcd_key: bytes, value: bytes) -> bytes | None:
        """Return the plaintext, or None if the key is wrong or the value is damaged."""
        try:
            plaintext = _PROVIDERS[self.provider](self.secret, value.removeprefix(self.prefix), etcd_key)
        except ValueError, InvalidTag, CryptoError:
            return None
        # With aescbc, one wrong key in 256 yields valid padding.
        return plaintext if plaintext.startswith(PLAINTEXT_PREFIXES) else None


type _Entries = list[dict[str, Any]]  # the list `resources` of an EncryptionConfiguration


class Keyring:
    """A set of encryption keys.

    Key names need not be unique, because each resource has its own list of keys. `origin` says where the keys came
    from, for error messages. `configs` are the configurations that the keys are from, if known.
    """

    def __init__(self, keys: Iterable[EncryptionKey], origin: str, configs: Iterable[_Entries] = ()) -> None:
        self.keys = tuple(dict.fromkeys(keys))
        self.configs = tuple(configs)
        self._origin = origin

    def can_read(self, plural: str, group: str, key: EncryptionKey | None) -> bool:
        """Return whether an API server with one of `configs` would use `key` (None: plaintext) for this resource."""
        names = (f"{plural}.{group}".rstrip("."), f"*.{group}", "*.*")
        return any(key in _keys_for(entries, names, self._origin) for entries in self.configs)

    def decrypt(self, etcd_key: bytes, value: bytes) -> bytes:
        """Return the plaintext of a stored value. An unencrypted value is returned unchanged.

        Raises PermanentError `object_key_missing`, `object_not_decrypted`, or `object_encrypted` for a KMS provider.
        """
        label = encryption_of(value)
        if label is None:
            return value
        candidates = [key for key in self.keys if value.startswith(key.prefix)]
        for key in candidates:
            if plaintext := key.decrypt(etcd_key, value):
                return plaintext
        subject = f"{etcd_key.decode(errors='backslashreplace')} is encrypted with {label}"
        if candidates:
            text = f"{subject}, but the key of that name in {self._origin} does not decrypt it"
            raise PermanentError("object_not_decrypted", text, hint=_WRONG_KEYS_HINT)
        if label.partition(":")[0] in _PROVIDERS:
            raise PermanentError(
                "object_key_missing", f"{subject}, which is not in {self._origin}", hint=_WRONG_KEYS_HINT
            )
        hint = "Restore the snapshot to a cluster with the same KMS plugin, and read the object there."
        raise PermanentError("object_encrypted", f"{subject}, which only an API server can decrypt", hint=hint)


def parse_encryption_config(data: bytes, origin: str) -> Keyring:
    """Parse an EncryptionConfiguration in YAML or JSON. Raises InvalidInputError `encryption_config_invalid`."""
    if len(data) > MAX_CONFIG_BYTES:
        raise _invalid(origin, f"it is larger than {MAX_CONFIG_BYTES // 1024} KiB")
    try:
        documents = _load(data)
    except yaml.YAMLError, ValueError, OverflowError, RecursionError:
        raise _invalid(origin, "it is not valid YAML or JSON") from None  # the parser's message may quote a key
    configs = [each for each in documents if isinstance(each, dict) and each.get("kind") in _KINDS]
    if not configs:
        raise _invalid(origin, "its kind is not EncryptionConfiguration")
    entries = list(_children(configs, "resources"))
    providers = list(_children(entries, "providers"))
    return Keyring(_keys_of(providers, origin), origin, [entries])


def _keys_of(providers: list[dict[str, Any]], origin: str) -> Iterator[EncryptionKey]:
    for provider in _PROVIDERS:
        for entry in _children((each.get(provider) for each in providers), "keys"):
            yield _parse_key(provider, entry, origin)


def _keys_for(entries: _Entries, names: Iterable[str], origin: str) -> list[EncryptionKey | None]:
    """Return the keys of the entries for the first of `names` that has any. None stands for the provider identity."""
    for name in names:
        matching = [each for each in entries if isinstance(listed := each.get("resources"), list) and name in listed]
        if providers := list(_children(matching, "providers")):
            return [*_keys_of(providers, origin), *(None for each in providers if "identity" in each)]
    return [None]


def _load(data: bytes) -> list[Any]:
    try:
        return [json.loads(data)]  # YAML rejects JSON that is indented with tabs
    except ValueError:
        return list(yaml.load_all(data, yaml.BaseLoader))


def _children(parents: Iterable[Any], name: str) -> Iterator[dict[str, Any]]:
    """Yield the mappings in each parent's list `name`. A list repeated through YAML aliases is visited only once."""
    lists = {id(items): items for each in parents if isinstance(each, dict) and (items := each.get(name))}
    for items in lists.values():
        if isinstance(items, list):
            yield from (item for item in items if isinstance(item, dict))


def _parse_key(provider: str, entry: dict[str, Any], origin: str) -> EncryptionKey:
    name, secret = entry.get("name"), entry.get("secret")
    if not isinstance(name, str) or not isinstance(secret, str):
        raise _invalid(origin, f"a key of {provider} has no name or no secret")
    try:
        return EncryptionKey(provider, name, base64.b64decode("".join(secret.split()), validate=True))
    except ValueError:
        raise _invalid(origin, f"the secret of {provider}:{name} is not base64") from None


def _invalid(origin: str, reason: str) -> InvalidInputError:
    hint = "Use the file that is passed to kube-apiserver as --encryption-provider-config."
    return InvalidInputError("encryption_config_invalid", f"cannot read keys from {origin}: {reason}", hint=hint)
