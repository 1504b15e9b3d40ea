"""etcd credentials built from test certificates."""

from holdfast.models.credentials import EtcdTls
from holdfast_emulator.pki import CertificateAuthority, KeyPair


def tls_of(authority: CertificateAuthority, client: KeyPair) -> EtcdTls:
    return EtcdTls.model_validate({"ca": authority.certificate, "cert": client.certificate, "key": client.key})
