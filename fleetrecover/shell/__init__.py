"""Every remote command, defined once.

`probes` read, `actions` write, and `etcdctl` queries etcd. Nothing here runs anything: each function returns a Command,
a Probe or an Action for `remote/` to execute.
"""
