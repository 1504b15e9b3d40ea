"""The features serve every entry point, including the API, so they must not depend on typer or rich."""

import pkgutil
import subprocess
import sys

import holdfast


def test_the_features_load_neither_typer_nor_rich() -> None:
    names = (each.name for each in pkgutil.walk_packages(holdfast.__path__, "holdfast."))
    modules = [name for name in names if name.split(".")[1] not in ("__main__", "adapters", "cli", "runtime")]
    assert "holdfast.catalogue.short_ids" in modules
    script = f"import sys, {', '.join(modules)}; print(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert set(result.stdout.split()).isdisjoint({"typer", "rich"})
