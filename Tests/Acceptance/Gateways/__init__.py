"""The Hub API, S3 and OCI from outside: with the real clients, and with plain HTTP for bad input."""

# These files begin first, because they have the slowest tests.
FIRST = ["file_streams", "web_server", "failures", "hub_clients", "hub_uploads", "pull_through", "callers"]
