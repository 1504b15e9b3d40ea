"""Keep S3's data in the stack's own folder.

LocalStack 4.14.0 uses one fixed folder in /tmp. Stacks would share it, and only its first user could write to it.
"""

from pathlib import Path
from tempfile import gettempdir


def install() -> None:
    from localstack.services.s3 import provider

    provider.DEFAULT_S3_TMP_DIR = str(Path(gettempdir(), "s3"))
