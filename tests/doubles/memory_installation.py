"""An in-memory InstallationProbe for tests."""

from holdfast.adapters.faults import FaultInjector
from holdfast.models.installation import InstallationFacts


class MemoryInstallation(FaultInjector):
    """Returns `facts` for any stack name."""

    def __init__(self, facts: InstallationFacts) -> None:
        super().__init__()
        self.facts = facts

    def inspect(self, stack: str) -> InstallationFacts:
        self._raise_injected("inspect")
        return self.facts.model_copy(update={"stack_name": stack})
