"""The refusal of `transport.own_ssh` where no user's `ssh` exists."""

from holdfast.errors import RefusedError


def own_ssh_refusal() -> RefusedError:
    return RefusedError(
        "own_ssh_needs_folder",
        "own_ssh works only with a data folder: a function on AWS has neither your ssh nor its configuration",
        hint="Pass --data FOLDER, or give the cluster its own key: holdfast cluster init ID --replace --ssh HOST...",
    )
