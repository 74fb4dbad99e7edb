"""The plugin behind `hydra/launcher=muster`."""
