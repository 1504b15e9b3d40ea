"""An in-memory Identity for tests."""

from holdfast.doubles import FaultInjector


class MemoryIdentity(FaultInjector):
    def __init__(self, name: str = "arn:aws:iam::123456789012:user/ops") -> None:
        super().__init__()
        self.name = name

    def caller(self) -> str:
        self._raise_injected("caller")
        return self.name
