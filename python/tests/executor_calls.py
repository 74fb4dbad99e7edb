"""Functions for the executor's tests. Pods import them from the working folder, and share this machine's disk."""

import os
import signal
import threading
import time
from pathlib import Path

FOLDER = Path(__file__).parent
# Pods may have their own namespaces, and then equal process ids.
PROCESS = os.urandom(8).hex()
loads = []


class Diverged(Exception):
    pass


class NeedsTwo(Exception):
    """Pickle calls the constructor with the one message, which fails."""

    def __init__(self, step, loss):
        super().__init__(f"loss {loss} at step {step}")


class Gate:
    """A call that records each of its starts, and returns when the test opens the gate."""

    def __init__(self, name="gate"):
        self.folder = Path(name).absolute()
        self.folder.mkdir()

    def __call__(self, value=None):
        (self.folder / f"{PROCESS}.start").touch()
        deadline = time.monotonic() + 180
        while not (self.folder / "open").exists():
            assert time.monotonic() < deadline
            time.sleep(0.05)
        return value

    def starts(self):
        return list(self.folder.glob("*.start"))

    def open(self):
        (self.folder / "open").touch()


def echo(*args, **kwargs):
    return args, kwargs


def throw(kind, *args):
    raise kind(*args)


def grow(first, second):
    first.append(Diverged())
    second.append(None)
    return len(first), len(second)


def inverse(number):
    return 1 / number


def new_lock():
    return [bytes(1 << 20), threading.Lock()]


def die():
    print("last words")
    os.kill(os.getpid(), signal.SIGKILL)


def die_once(marker):
    if not marker.exists():
        marker.touch()
        die()
    return "second try"


def load(model):
    loads.append(model)


def predict(item):
    return item, PROCESS, list(loads)


def write_files():
    print("writing")
    Path("model.bin").write_text("weights")
    Path(os.environ["MUSTER_OUTPUT"], "report.txt").write_text("good")
    return os.environ["GREETING"]
