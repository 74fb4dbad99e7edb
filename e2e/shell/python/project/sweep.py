"""A Hydra program that writes its result into its job's folder."""

from pathlib import Path

import hydra
from hydra.core.hydra_config import HydraConfig


@hydra.main(version_base=None)
def main(config):
    folder = Path(HydraConfig.get().runtime.output_dir)
    (folder / "square").write_text(f"{config.number**2}\n")


main()
