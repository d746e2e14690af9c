"""The fixture, also where the package was installed without its entry point."""

from pytest_osprotocol import osp

__all__ = ["osp"]
