"""Shared code for the Python tests and benchmarks that run real servers.

A script adds `Tests/System` to `sys.path` and imports the modules that it needs:

    from harness.cluster import Cluster
    from harness.program import executable

    with Cluster(executable(), directory, nodes=3) as cluster:
        print(cluster.url(), cluster.ask("/health"))
        cluster.servers["worker1"].kill()

Failures of servers and requests raise OSError.
"""
