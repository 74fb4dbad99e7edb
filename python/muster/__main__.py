"""`python -m muster` runs the command, even if pip has put it into a folder that is not on PATH."""

import os
import sys

from muster._command import executable

if __name__ == "__main__":
    os.execvp(executable(), ["muster", *sys.argv[1:]])
