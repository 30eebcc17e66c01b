"""Programs and clusters for the tests of `undelete`."""

from base64 import b64decode

from fleetrecover.lab.system import wait_until
from tests.e2e.advice import quoted
from tests.e2e.kube import pods_of

MANAGER = "grep -lsx kube-controller /proc/[0-9]*/comm || true"


def processes(lab, script):
    return [lab.shell(host.name, script) for host in lab.hosts]


def command_in(text):
    return quoted(text)[0]


def password(kube, name):
    return b64decode(kube.get(f"secrets/shop/{name}")["data"]["password"]).decode()


def stopped_while_writing(lab, tool, words, number):
    """Send a signal as soon as some more of the config maps are back."""
    client, prefix = lab.client(), "/registry/configmaps/shop/"
    before = len(client.keys(prefix))
    process = tool.start(*words)
    wait_until(lambda: len(client.keys(prefix)) > before or process.poll() is not None, "the first keys", 300, 0.02)
    process.send_signal(number)
    __, said = process.communicate(timeout=300)
    return process.returncode, said


def with_image(name, image, **spec):
    workload = pods_of(name, **spec)
    workload["template"]["spec"] = {"containers": [{"name": "main", "image": image}]}
    return workload
