"""An in-memory Identity for tests."""

from holdfast.adapters.faults import FaultInjector
from holdfast.adapters.identity.proof import unproven


class MemoryIdentity(FaultInjector):
    def __init__(self, name: str = "arn:aws:iam::123456789012:user/ops") -> None:
        super().__init__()
        self.name = name
        self.proofs: dict[tuple[str, str], str] = {}  # the signer of each valid proof and its purpose

    def caller(self) -> str:
        self._raise_injected("caller")
        return self.name

    def signer(self, proof: str, purpose: str) -> str:
        self._raise_injected("signer")
        if (proof, purpose) not in self.proofs:
            raise unproven("STS rejected it")
        return self.proofs[proof, purpose]
