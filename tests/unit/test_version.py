"""The build id changes with the package's source, and with nothing else."""

from pathlib import Path

from holdfast.version import build_id


def test_each_change_to_the_source_gives_a_new_build_id(tmp_path: Path) -> None:
    (tmp_path / "node").mkdir()
    script = tmp_path / "node" / "restore.sh"
    ids = [build_id(tmp_path)]
    for content in ("", "true", "exit"):
        script.write_text(content)
        ids.append(build_id(tmp_path))
    script.rename(tmp_path / "restore.sh")
    ids.append(build_id(tmp_path))
    assert len(set(ids)) == len(ids)


def test_bytecode_and_editor_files_do_not_change_the_build_id(tmp_path: Path) -> None:
    (tmp_path / "errors.py").write_text("pass")
    before = build_id(tmp_path)
    (tmp_path / "__pycache__").mkdir()
    for name in ("__pycache__/errors.cpython-313.pyc", ".errors.py.swp", "errors.py~", ".DS_Store"):
        (tmp_path / name).write_text("x")
    assert build_id(tmp_path) == before
