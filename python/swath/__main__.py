"""The `swath` command, which runs inside the native module."""

import os
import signal
import sys

from swath import _swath


def main() -> None:
    # The command has its own handler for Ctrl-C.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    # Not `-m swath`, which would import a directory named `swath` from the working directory.
    program = [sys.executable, os.path.abspath(__file__)]
    sys.exit(_swath.run_command(program, sys.argv[1:]))


if __name__ == "__main__":
    main()
