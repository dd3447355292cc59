"""Rolling upgrades to this program from the release that HOLDFAST_PREVIOUS names. Tests/upgrade runs this."""
