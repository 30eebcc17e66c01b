"""A client of the lab's Kubernetes API server, and a watcher that behaves like an informer."""

import http.client
import json
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any, Self

from fleetrecover.lab.client import Tls
from fleetrecover.lab.system import LabError
from fleetrecover.language import format_text

PORT = 6443
NAMESPACE = "shop"
GROUPS = {"configmaps": "api/v1", "secrets": "api/v1", "pods": "api/v1", "deployments": "apis/apps/v1"}
WATCH_SECONDS = 5
"""The duration of one watch request. The next one resumes from the last version, and a watcher stops between two."""


class ApiFailed(LabError):
    """The API server did not respond, or returned an error. `status` is the HTTP status, or 0."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class ApiClient:
    """Creates and lists objects in the namespace `shop`. Every method but `is_ready` raises ApiFailed."""

    def __init__(self, address: str, tls: Tls, timeout: float = 20.0) -> None:
        self._address, self._context, self._timeout = address, tls.context(), timeout

    def stream_response_lines(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Iterator[bytes]:
        """Send a request and yield the lines of the response as they arrive."""
        connection = http.client.HTTPSConnection(self._address, PORT, timeout=self._timeout, context=self._context)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with closing(connection):
            try:
                connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": kind})
                response = connection.getresponse()
                if response.status >= 300:
                    text = response.read().decode("utf-8", "replace")
                    raise ApiFailed(f"{method} {path}: HTTP {response.status}: {text[-300:]}", response.status)
                yield from response
            except (OSError, http.client.HTTPException) as error:
                raise ApiFailed(format_text("{} {}: {}", method, path, error or type(error).__name__)) from error

    def request(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Any:
        """Send a request and return the JSON response."""
        return json.loads(b"".join(self.stream_response_lines(method, path, body)))

    def is_ready(self) -> bool:
        """Whether /readyz reports ok."""
        try:
            return b"".join(self.stream_response_lines("GET", "/readyz")) == b"ok"
        except ApiFailed:
            return False

    def create(self, kind: str, name: str) -> None:
        """Create the object unless it exists. `kind` is `namespaces` or a key of GROUPS. A deployment has two replicas."""
        body: dict[str, Any] = {"metadata": {"name": name}}
        if kind == "deployments":
            labels = {"app": name}
            pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "never-pulled"}]}}
            body["spec"] = {"replicas": 2, "selector": {"matchLabels": labels}, "template": pod}
        elif kind == "secrets":
            body["stringData"] = {"password": f"password-of-{name}"}
        try:
            self.request("POST", "/api/v1/namespaces" if kind == "namespaces" else build_resource_path(kind), body)
        except ApiFailed as error:
            if error.status != http.HTTPStatus.CONFLICT:
                raise

    def list_from_cache(self, kind: str) -> tuple[set[str], str]:
        """List from the API server's cache, as an informer does. Return the names and the list's resourceVersion."""
        listed = self.request("GET", f"{build_resource_path(kind)}?resourceVersion=0")
        return {item["metadata"]["name"] for item in listed["items"]}, listed["metadata"]["resourceVersion"]


def build_resource_path(kind: str) -> str:
    """Return the URL path of a kind's objects in the namespace."""
    return f"/{GROUPS[kind]}/namespaces/{NAMESPACE}/{kind}"


class Watcher:
    """Tracks the names of the config maps: lists once, resumes from the last version, and lists again only on an error event.

    `failure` is the last error of a request. It is a context manager.
    """

    def __init__(self, api: ApiClient) -> None:
        self._api = api
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch_until_stopped, name="watcher", daemon=True)
        self.names, self._version = api.list_from_cache("configmaps")
        self.failure = ""

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _watch_until_stopped(self) -> None:
        while not self._stop.wait(0.2):
            try:
                self._watch_once()
            except (ApiFailed, ValueError) as error:
                self.failure = str(error)

    def _watch_once(self) -> None:
        if not self._version:
            self.names, self._version = self._api.list_from_cache("configmaps")
        query = f"watch=1&timeoutSeconds={WATCH_SECONDS}&resourceVersion={self._version}"
        for line in self._api.stream_response_lines("GET", f"{build_resource_path('configmaps')}?{query}"):
            event = json.loads(line)
            if event["type"] == "ERROR":
                if event["object"].get("code") != http.HTTPStatus.TOO_MANY_REQUESTS:
                    self._version = ""
                return
            metadata = event["object"]["metadata"]
            self._version = metadata["resourceVersion"]
            (self.names.discard if event["type"] == "DELETED" else self.names.add)(metadata["name"])
