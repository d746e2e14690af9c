"""``python -m osprotocol`` is the command `osp`."""

from osprotocol.cli import main

if __name__ == "__main__":
    main()
