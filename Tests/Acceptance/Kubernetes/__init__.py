"""The second day in Kubernetes, with the real API server and controller manager. CI does not run it.

It needs root, and installs kubernetes-server, kubernetes-client, etcd and crane from conda-forge.
"""
