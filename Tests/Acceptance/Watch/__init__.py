"""Status, slow nodes, spares, probes, alerts, the console and deployment from outside."""
