"""Reads the command line's profiles (docs/spec/tools.md): the service, and never the member."""

import json
import os
import re
import stat
import sys
from pathlib import Path
from typing import Any

_FOLDER_FILE = "concordat.profile.json"
_MAX_FILE_BYTES = 64 << 10


def read_profile(name: str | None) -> tuple[list[str], Path]:
    """Return the addresses of a profile, and the path of the certificate that it trusts."""
    path = _find(name if name is not None else os.environ.get("CONCORDAT_PROFILE") or None)
    match _read_json(path):
        case None:
            raise ValueError(f"{path} is not JSON, or too long: mend it, or run `concordat login`")
        case {"urls": list(seeds), "service_cert": str(cert)}:
            return _apply_learnt(seeds, path.with_suffix(".nodes")), path.parent / cert
    raise ValueError(f"{path} names no service: run `concordat login`")


def _find(name: str | None) -> Path:
    local = Path(_FOLDER_FILE)
    if name is None and os.path.lexists(local):
        _check_owner(local)
        profile = _read_json(local)
        if not isinstance(profile, dict) or profile.get("urls"):  # else it has only keys so far
            return local
    config = Path(os.environ.get("XDG_CONFIG_HOME", ""))
    store = (config if config.is_absolute() else Path.home() / ".config") / "concordat/profiles"
    if name is None and (store / "current").exists():
        name = (store / "current").read_text(encoding="utf-8").strip()
    path = store / f"{name}.json"
    if name is None or not re.fullmatch(r"\w[\w.-]{0,63}", name) or not path.exists():
        raise ValueError("there is no such profile: `concordat login` lists them")
    return path


def _check_owner(path: Path) -> None:
    info = path.lstat()
    is_safe = stat.S_ISREG(info.st_mode)
    if sys.platform != "win32":
        is_safe = is_safe and info.st_uid == os.geteuid() and not info.st_mode & 0o022
    if not is_safe:
        raise ValueError(f"{path} must be a plain file that only you can write: run `chmod go-w`")


def _read_json(path: Path) -> Any:
    """Return None for a file that is too long, or no JSON."""
    with path.open("rb") as file:
        try:
            return json.loads(file.read(_MAX_FILE_BYTES))
        except ValueError, RecursionError:
            return None


def _apply_learnt(seeds: list[str], path: Path) -> list[str]:
    """Apply what commands have learnt from the ledger, since nodes move and retire."""
    match _read_json(path) if path.exists() else None:
        case {"seeds": learnt_from, "nodes": list(nodes), **rest} if learnt_from == seeds:
            retired = rest.get("retired")
            urls = seeds + [url for url in nodes if url not in seeds]
            return [url for url in urls if not isinstance(retired, list) or url not in retired]
    return seeds
