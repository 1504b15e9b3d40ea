"""Decide whether the stack can run commands on the machines that `cluster init --ssm` is given."""

import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from holdfast.common.text.name_lists import join_all
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.tags import TaggedInstance

# The stack's roles may send commands to the machines whose tag has the stack's name as its value, or `ANY_STACK`.
ACCESS_TAG, ANY_STACK = "holdfast", "node"


@dataclass(frozen=True)
class ManagedNodes:
    """What Systems Manager lists of the `wanted` instances.

    `admitted` have the access tag for this stack, and `claimed` have it with any value. `aws_options` select their
    account and region in the AWS CLI.
    """

    wanted: Sequence[str]
    listed: Sequence[TaggedInstance]
    admitted: Collection[str]
    claimed: Collection[str]
    stack: str
    aws_options: Sequence[str]

    def error(self) -> HoldfastError | None:
        """Return one error that names every unusable machine, and has the commands that fix them."""
        problems = [*self._unlisted(), *self._offline(), *self._untagged()]
        if not problems:
            return None
        message = "; ".join(problem.message for problem in problems)
        hint = "\n".join((*(problem.hint for problem in problems), "Then run this command again."))
        return type(problems[0])(problems[0].code, message, hint=hint)

    def _unlisted(self) -> Iterator[HoldfastError]:
        listed = {machine.instance for machine in self.listed}
        missing = [instance for instance in self.wanted if instance not in listed]
        if not missing:
            return
        hints = []
        if on_ec2 := [instance for instance in missing if instance.startswith("i-")]:
            hints.append(f"Start a stopped instance: {self._aws('ec2', 'start-instances', '--instance-ids', *on_ec2)}.")
        hints.append(
            "A running machine needs the SSM Agent, and the policy AmazonSSMManagedInstanceCore in its role. To list "
            f"the registered ones: {self._aws('ssm', 'describe-instance-information')}."
        )
        text = f"Systems Manager lists no running machine {join_all(missing)}"
        yield PermanentError("ssm_node_unknown", text, hint="\n".join(hints))

    def _offline(self) -> Iterator[HoldfastError]:
        if offline := [machine for machine in self.listed if not machine.is_online]:
            hint = "Start an offline machine, or restart its agent there: sudo systemctl restart amazon-ssm-agent."
            yield TransientError("node_unreachable", f"the agent is offline on {_names(offline)}", hint=hint)

    def _untagged(self) -> Iterator[HoldfastError]:
        barred = [machine for machine in self.listed if machine.instance not in self.admitted]
        if untagged := [machine for machine in barred if machine.instance not in self.claimed]:
            text = f"the tag {ACCESS_TAG} is missing on {_names(untagged)}, so the stack may not run commands there"
            hint = f"Add the tag, which can take a minute to show: {self._tagging(untagged, self.stack)}."
            yield PermanentError("node_access_denied", text, hint=hint)
        if foreign := [machine for machine in barred if machine.instance in self.claimed]:
            text = f"the tag {ACCESS_TAG} on {_names(foreign)} names another stack than {self.stack}"
            command = self._tagging(foreign, self.stack)
            hint = f"If that stack should no longer back them up, give them to this one: {command}."
            yield PermanentError("node_access_denied", text, hint=hint)

    def _tagging(self, machines: Sequence[TaggedInstance], value: str) -> str:
        """Return the commands that set the tag. EC2 keeps the tags of its instances, Systems Manager the others."""
        tag = ("--tags", f"Key={ACCESS_TAG},Value={value}")
        on_ec2 = [machine.instance for machine in machines if machine.instance.startswith("i-")]
        commands = [self._aws("ec2", "create-tags", "--resources", *on_ec2, *tag)] if on_ec2 else []
        for instance in (machine.instance for machine in machines if machine.instance not in on_ec2):
            resource = ("--resource-type", "ManagedInstance", "--resource-id", instance)
            commands.append(self._aws("ssm", "add-tags-to-resource", *resource, *tag))
        return ".\n  ".join(commands)

    def _aws(self, *words: str) -> str:
        return shlex.join(("aws", *words, *self.aws_options))


def _names(machines: Sequence[TaggedInstance]) -> str:
    return join_all([f"{each.instance} ({each.hostname})" if each.hostname else each.instance for each in machines])
