"""The short names that kubectl has for kinds."""

from __future__ import annotations

SHORT_NAMES = {
    "cm": "configmaps",
    "cj": "cronjobs",
    "ds": "daemonsets",
    "deploy": "deployments",
    "ing": "ingresses",
    "ns": "namespaces",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sts": "statefulsets",
    "svc": "services",
    "no": "nodes",
    "crd": "customresourcedefinitions",
    "hpa": "horizontalpodautoscalers",
    "netpol": "networkpolicies",
    "pdb": "poddisruptionbudgets",
    "sc": "storageclasses",
    "crds": "customresourcedefinitions",
    "csr": "certificatesigningrequests",
    "ep": "endpoints",
    "limits": "limitranges",
    "pc": "priorityclasses",
    "quota": "resourcequotas",
    "rc": "replicationcontrollers",
}


def kubectl_short_name(kind: str) -> str:
    """Return a kind as `--object` also takes it: kubectl's short name, or the plural without its group."""
    plural = kind.partition(".")[0]
    return next((short for short, each in SHORT_NAMES.items() if each == plural), plural)
