"""The `__main__` of a bundle. It refuses another Python before that loads any code which it might misread."""

import importlib.util
import json
import sys
from pathlib import Path


def main() -> None:
    """Check the version, and run the pod's tasks."""
    bundle = Path(__file__).parent
    fields = json.loads((bundle / "plan.json").read_text())
    needed = fields["python"]
    found = f"{sys.version_info.major}.{sys.version_info.minor}"
    if found != needed:
        sys.exit(
            f"muster: this pod has Python {found}, but the function was pickled by Python {needed}; "
            f"use an image such as python:{needed}, or set the executor's python"
        )
    libraries = [bundle]
    if importlib.util.find_spec("typing_extensions") is None:
        libraries.append(bundle / "if-missing")
        sys.path.append(str(libraries[-1]))

    from muster.submitit.layout import Plan
    from muster.submitit.pod import Pod

    sys.exit(Pod(Plan(**fields), libraries).run())


if __name__ == "__main__":
    main()
