"""Plugin settings, which `holdfast local up` passes through the environment. A missing one raises KeyError."""

import os
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Settings:
    stack_id: str
    lambda_python: Path
    code_cache: Path
    scratch: Path
    nodes: Path
    iam_mode: str
    iam_log: Path
    data: Path | None = None


def from_environment() -> Settings:
    data = os.environ.get("HOLDFAST_LOCAL_DATA")
    return Settings(
        stack_id=os.environ["HOLDFAST_LOCAL_STACK"],
        lambda_python=Path(os.environ["HOLDFAST_LOCAL_LAMBDA_PYTHON"]),
        code_cache=Path(os.environ["HOLDFAST_LOCAL_CODE_CACHE"]),
        scratch=Path(os.environ["HOLDFAST_LOCAL_SCRATCH"]),
        nodes=Path(os.environ["HOLDFAST_LOCAL_NODES"]),
        iam_mode=os.environ["HOLDFAST_LOCAL_IAM"],
        iam_log=Path(os.environ["HOLDFAST_LOCAL_IAM_LOG"]),
        data=Path(data) if data else None,
    )
