"""The released names of methods, attributes and parameters. `_compat.py` adds them when their module is imported.

Modules, classes and functions are listed under their present names. A class stands for its constructor.
"""

# {module: {class: "old_name=new_name ..."}}
ATTRIBUTES: dict[str, dict[str, str]] = {}

# {module: {function: "old_keyword=new_keyword ..."}}
KEYWORDS: dict[str, dict[str, str]] = {}

# {module: {function: the arguments of `_compat.old_arguments`}}
ADAPTED: dict[str, dict[str, tuple[str, tuple[int, type] | None]]] = {
    "commands.base": {"Probe": ("probe", None)},
    "etcd.config": {"EtcdCommand.of": ("of_spec", None), "EtcdConfig.of": ("of_spec", None)},
    "etcd.log": {"Log": ("log", (18, frozenset))},
    "lab.fleet": {"HostStatus": ("host_status", None)},
    "remote.retry": {"Policy": ("policy", None)},
}
