"""The command that finds a function's lines in the stack's log group."""


def log_query(stack: str = "STACK", **keys: str) -> str:
    """Return the command for the lines that have these keys. Empty ones are left out.

    The keys are those that handler.py adds: `cluster`, `run` and `phase`.
    """
    pattern = " && ".join(f'$.{name} = "{value}"' for name, value in keys.items() if value)
    return f"aws logs tail /aws/lambda/{stack} --since 1d --filter-pattern '{{ {pattern} }}'"
