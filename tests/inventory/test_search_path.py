"""Where an inventory is found that nobody has named."""

from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.inventory import loader


def test_the_search_order_is_current_directory_then_user_then_system(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    here, home, etc = (tmp_path / name for name in ("here", "home", "etc"))
    users = home / ".config" / "fleetrecover"
    for directory in (here, users, etc):
        directory.mkdir(parents=True)
    monkeypatch.chdir(here)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.delenv("FLEETRECOVER_INVENTORY", raising=False)
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    monkeypatch.setattr(loader, "SYSTEM", etc)
    with pytest.raises(InputError) as caught:
        loader.find_inventory_file(None)
    for place in ("hosts.toml: inventory not found", str(users / "hosts.toml"), str(etc / "hosts.toml")):
        assert place in caught.value.message
    for directory, found in ((etc, etc / "hosts.toml"), (users, users / "hosts.toml"), (here, Path("hosts.toml"))):
        (directory / "hosts.toml").touch()
        assert loader.find_inventory_file(None) == found
    monkeypatch.setenv("FLEETRECOVER_INVENTORY", "nowhere.toml")
    with pytest.raises(InputError, match=r"nowhere.toml: inventory not found \(\$FLEETRECOVER_INVENTORY\)"):
        loader.find_inventory_file(None)


def test_the_users_inventory_path_follows_xdg(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    assert loader.default_inventory_paths()[1] == tmp_path / "fleetrecover" / "hosts.toml"


def test_a_dangling_inventory_symlink_is_an_error(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("FLEETRECOVER_INVENTORY", raising=False)
    monkeypatch.setattr(loader, "SYSTEM", tmp_path / "etc")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc" / "hosts.toml").touch()
    (tmp_path / "hosts.toml").symlink_to("gone")
    with pytest.raises(InputError, match="inventory not found"):
        loader.find_inventory_file(None)
