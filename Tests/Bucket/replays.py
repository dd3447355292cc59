"""Old versions that come back take nothing away."""
