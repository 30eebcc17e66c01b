"""Snapshots in an S3 bucket. This is the only module that imports boto3, which is the optional extra `s3`.

Only the workstation talks to the bucket. Credentials come from the environment or the shared credentials file. boto3's other
sources (instance metadata, container endpoints, SSO, external programs) are never consulted.
"""

import base64
import hashlib
import os
import posixpath
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from fleetrecover import bounds, limits
from fleetrecover.errors import InputError
from fleetrecover.etcd.membership import Member
from fleetrecover.facts import Survey
from fleetrecover.language import _, format_text
from fleetrecover.model import Fleet, ReportingTransport, S3Settings, Transport
from fleetrecover.planning.restore.inputs import are_members_unknown
from fleetrecover.shell.schedule import sidecar_path
from fleetrecover.snapshots.archive import MAX_SIZE
from fleetrecover.snapshots.bucket_search import BucketSearch
from fleetrecover.snapshots.copies import S3, SnapshotCopy, SnapshotState
from fleetrecover.snapshots.store import StoreError, fetch_and_inspect, fetch_and_unpack_copy, is_snapshot_name
from fleetrecover.snapshots.transfer import Content, Obtained, Progress, ignore_progress
from fleetrecover.snapshots.verified import VerifiedSnapshots
from fleetrecover.util.secrets import register_secrets

DOWNLOADS = 3
"""A listing downloads and verifies this many of the latest objects. The others are verified when they are restored."""
PART = 16 * bounds.MIB
"""Bytes in one part of an upload. S3 allows 10,000 parts of at least 5 MiB, so this is enough for any etcd database."""
_SEARCHED = 200
"""Of how many objects a search for one cluster's reads the metadata."""
_SEARCH_FACTOR = 3
"""A search may download this many times as much as a listing, because it takes a download to rule out a series."""
_KEYS = _("check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the AWS_PROFILE section of ~/.aws/credentials")
_SETTINGS = _("check [snapshots.s3] in the inventory")
_ERRORS = {
    "InvalidAccessKeyId": (_("the server does not know the access key"), _KEYS),
    "SignatureDoesNotMatch": (_("the secret key is wrong"), _KEYS),
    "ExpiredToken": (_("the session token has expired"), _KEYS),
    "AccessDenied": (_("access is denied"), _("{keys}, and the bucket's policy", keys=_KEYS)),
    "403": (_("access is denied"), _("{keys}, and the bucket's policy", keys=_KEYS)),
    "NoSuchBucket": (_("the bucket does not exist"), _SETTINGS),
    "NoSuchKey": (_("there is no such object"), _("`{snapshot_list}` shows the bucket's snapshots")),
    "RequestTimeTooSkewed": (_("the server rejects this machine's time"), _("set the clock")),
}
"""The cause and the hint for an S3 error code. The server's own text is never shown, because it can quote credentials."""


@dataclass
class BucketStore:
    """One folder of a bucket. `metadata` is stored with every upload, and `transport` shows transfers in the live view."""

    settings: S3Settings
    progress: Progress = ignore_progress
    transport: Transport | None = None
    metadata: Mapping[str, str] = field(default_factory=dict)
    downloads: int = DOWNLOADS
    _: KW_ONLY
    verified: VerifiedSnapshots = field(default_factory=VerifiedSnapshots)

    @property
    def name(self) -> str:
        """The bucket's URL."""
        return f"{S3}{self.settings.bucket}"

    def files(self, newest: int | None = None) -> list[SnapshotCopy]:
        found = self._list_objects()[:newest]
        return [*map(self._inspect, found[: self.downloads]), *found[self.downloads :]]

    def _inspect(self, file: SnapshotCopy) -> SnapshotCopy:
        version = f"{self._etags.get(file.path)} {file.size} {file.mtime}"
        return fetch_and_inspect(self, file, partial(self.verified.get_or_read, self._place, file.path, version))

    def search_for_cluster(
        self, survey: Survey, newest: int, names: Sequence[str], rivals: Sequence[SnapshotCopy] | None = None
    ) -> tuple[list[SnapshotCopy], str]:
        """Inspect objects until the cluster's `newest` latest intact ones are known. Other clusters may share the folder.

        For `names` and `rivals`, see BucketSearch. The text says why a later object was not inspected, if one was not.
        """
        search = BucketSearch(self._list_objects(), newest, names, rivals)
        downloaded = 0
        while (file := search.next_object()) is not None:
            if len(search.seen) == _SEARCHED or downloaded == self.downloads * _SEARCH_FACTOR:
                if not (unread := search.list_open_objects()):
                    break
                reason = _(
                    "the search was cut short after {count} objects, before {name}",
                    count=len(search.seen),
                    name=file.name,
                )
                if rivals is None:
                    return search.relevant_objects(), reason
                # With its reason, the object counts as a rival of the latest snapshot.
                return [*search.relevant_objects(), replace(unread[0], reason=reason)], reason
            named = self.read_members_from_metadata(file)
            if are_members_unknown(survey, named):
                search.record(replace(file, members=named, foreign=True))
                continue
            opened, downloaded = self._inspect(file), downloaded + 1
            search.record(replace(opened, foreign=are_members_unknown(survey, opened.members)))
        return search.relevant_objects(), ""

    def read_members_from_metadata(self, file: SnapshotCopy) -> tuple[Member, ...]:
        """Return an object's members without a download. Only the uploads of `snapshot save` name any."""
        metadata = self._fetch_object_metadata(file.path) or {}
        return tuple(Member(0, peer_urls=(url,)) for url in metadata.get("fleetrecover-peers", "").split())

    def has_object(self, name: str) -> bool:
        """Return whether the folder has an object of that name. Raises StoreError."""
        return self._fetch_object_metadata(f"{self.name}/{self._prefix}{name}") is not None

    def fetch(self, file: SnapshotCopy, target: Path) -> Path:
        room = min(MAX_SIZE, shutil.disk_usage(target.parent).free)
        target.touch(0o600)
        try:
            with target.open("wb") as sink:
                self._download(file.path, sink.write, room)
        except BaseException:
            target.unlink()
            raise
        return target

    def sidecar(self, file: SnapshotCopy) -> bytes:
        url, chunks = sidecar_path(file.path), list[bytes]()
        if self._fetch_object_metadata(url) is not None:
            self._download(url, chunks.append, bounds.JSON)
        return b"".join(chunks)

    def put(self, source: Path, sha256: str) -> str:
        """See SnapshotStore. The object is read back. An existing one is never replaced, and must have these bytes."""
        url, size, sent = f"{self.name}/{self._prefix}{source.name}", source.stat().st_size, 0
        if self._fetch_object_metadata(url) is not None:
            if self._download_and_hash(url) == sha256:
                return url
            raise StoreError(_("{url} already exists", url=url), hint=_("save the snapshot under another name"))

        def report_progress(more: int) -> None:
            nonlocal sent
            sent += more
            self.progress(url, sent, size)

        with (
            self._translate_boto_errors(url),
            self._show_transfer(_("upload of {source}", source=source.name), size),
            source.open("rb") as file,
        ):
            from boto3.s3.transfer import TransferConfig  # noqa: PLC0415 - optional

            # Without threads, one part is in memory at a time. boto3 aborts a multipart upload that fails.
            config = TransferConfig(
                PART, multipart_chunksize=PART, use_threads=False, preferred_transfer_client="classic"
            )
            self._client.upload_fileobj(
                file,
                self.settings.bucket,
                self._object_key(url),
                {"Metadata": dict(self.metadata)},
                report_progress,
                config,
            )
        if self._download_and_hash(url) != sha256:
            self._delete(url)
            raise StoreError(_("{url} did not read back as it was written, and was deleted", url=url))
        return url

    def remove(self, files: Sequence[SnapshotCopy]) -> None:
        for file in files:
            self._delete(file.path)

    def list_cluster_uploads(self, cluster: str, cluster_id: int | None = None) -> list[SnapshotCopy]:
        """Return the objects that `snapshot save` uploaded for a cluster, as their metadata describes them.

        Many inventories have the same name, so the id must match too. Earlier releases stored none.
        """
        objects = [file for file in self._list_objects() if file.name.endswith(".zip")]
        with ThreadPoolExecutor(8) as pool:
            heads = list(pool.map(lambda file: self._fetch_object_metadata(file.path) or {}, objects))
        return [
            replace(
                file, state=SnapshotState.WHOLE, identity=head.get("fleetrecover-sha256", ""), revision=int(revision)
            )
            for file, head in zip(objects, heads, strict=True)
            if head.get("fleetrecover-cluster") == cluster
            and head.get("fleetrecover-cluster-id") == (None if cluster_id is None else f"{cluster_id:x}")
            and (revision := head.get("fleetrecover-revision", "")).isdecimal()
        ]

    @property
    def _prefix(self) -> str:
        folder = (self.settings.folder or "").strip("/")
        return f"{folder}/" if folder else ""

    @property
    def _place(self) -> str:
        return f"{self.settings.url} {self.name}/{self._prefix}"

    def _object_key(self, url: str) -> str:
        return url.removeprefix(f"{self.name}/")

    def _list_objects(self) -> list[SnapshotCopy]:
        """List the folder without its subfolders, latest first. S3 returns at most 1,000 keys per request."""
        found = []
        with self._translate_boto_errors(self.name), self._show_transfer(_("the list of objects"), 0):
            pages = self._client.get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self.settings.bucket, Prefix=self._prefix, Delimiter="/"):
                for each in page.get("Contents", ()):
                    url, name = f"{self.name}/{each['Key']}", posixpath.basename(each["Key"])
                    if name and is_snapshot_name(name):
                        self._etags[url] = each.get("ETag", "")
                        at = each["LastModified"].timestamp()
                        found.append(SnapshotCopy(None, url, name, each["Size"], at, SnapshotState.NOT_READ))
        self.verified.forget_missing(self._place, {file.path for file in found})
        return sorted(found, key=lambda file: (file.listed_time, file.name), reverse=True)

    def _fetch_object_metadata(self, url: str) -> dict[str, str] | None:
        """Return an object's metadata, or None if it does not exist."""
        with self._translate_boto_errors(url):
            try:
                answer = self._client.head_object(Bucket=self.settings.bucket, Key=self._object_key(url))
            except self._client.exceptions.ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] == 404:
                    return None
                raise
        return {name.lower(): value for name, value in answer.get("Metadata", {}).items()}

    def _download_and_hash(self, url: str) -> str:
        digest = hashlib.sha256()
        self._download(url, digest.update, MAX_SIZE)
        return digest.hexdigest()

    def _delete(self, url: str) -> None:
        with self._translate_boto_errors(url):
            self._client.delete_object(Bucket=self.settings.bucket, Key=self._object_key(url))

    def _download(self, url: str, write: Callable[[bytes], object], room: int) -> None:
        """Stream an object of at most `room` bytes. boto3 does not retry a body that breaks off, so that is resumed here."""
        with self._translate_boto_errors(url):
            from botocore.exceptions import HTTPClientError, IncompleteReadError  # noqa: PLC0415 - optional

            request = {"Bucket": self.settings.bucket, "Key": self._object_key(url)}
            answer = self._client.get_object(**request)
            size, version, done = answer["ContentLength"], answer.get("ETag"), 0
            if size > room:
                raise StoreError(
                    _("{url} has {size:,} bytes, and only {room:,} fit", url=url, size=size, room=room),
                    hint=_("set TMPDIR to a larger disk"),
                )
            with self._show_transfer(_("download of {file}", file=posixpath.basename(url)), size):
                for attempt in range(1, limits.S3_ATTEMPTS + 1):
                    try:
                        for chunk in answer["Body"].iter_chunks(bounds.MIB):
                            write(chunk)
                            done += len(chunk)
                            self.progress(url, done, size)
                        return
                    except (HTTPClientError, IncompleteReadError) as error:
                        if attempt == limits.S3_ATTEMPTS:
                            cut = _(
                                "{url}: the download broke off after {done:,} of {size:,} bytes",
                                url=url,
                                done=done,
                                size=size,
                            )
                            raise StoreError(cut, hint=_("run the same command again")) from error
                    answer = self._client.get_object(**request, Range=f"bytes={done}-")
                    if (answer.get("ETag"), answer["ContentLength"]) != (version, size - done):
                        raise StoreError(
                            _("{url} changed during the download", url=url), hint=_("run the same command again")
                        )

    def _show_transfer(self, what: str, size: int) -> AbstractContextManager[None]:
        if isinstance(self.transport, ReportingTransport):
            return self.transport.pausing([self.name], what, limits.download_timeout(size))
        return nullcontext()

    @cached_property
    def _etags(self) -> dict[str, str]:
        """The version of each listed object, by its URL."""
        return {}

    @cached_property
    def _client(self) -> Any:
        return _create_s3_client(self.settings)

    @contextmanager
    def _translate_boto_errors(self, url: str) -> Iterator[None]:
        """Turn boto3's exceptions, and its absence, into StoreError."""
        try:
            from botocore import exceptions  # noqa: PLC0415 - optional
        except ImportError as error:
            hint = _(
                "{executable} -m pip install boto3, or install fleetrecover with the extra [s3]",
                executable=sys.executable,
            )
            raise StoreError(_("{url}: S3 support is not installed", url=url), hint=hint) from error
        try:
            yield
        except exceptions.ClientError as error:
            code = str(error.response.get("Error", {}).get("Code"))[:60]
            cause, hint = _ERRORS.get(code, (_("the server refused the request"), _SETTINGS))
            raise StoreError(format_text("{}: {} ({})", url, cause, code), hint=hint) from None
        except exceptions.SSLError as error:
            hint = _("if the server's certificate is from a private CA, set ca_file in [snapshots.s3]")
            raise StoreError(format_text("{}: {}", url, error), hint=hint) from None
        except (exceptions.ConnectionError, exceptions.ConnectionClosedError, exceptions.ReadTimeoutError) as error:
            raise StoreError(
                format_text("{}: {}", url, error), hint=_("{steps}, then run the same command again", steps=_SETTINGS)
            ) from None
        except (exceptions.BotoCoreError, ValueError) as error:  # These can quote a header or a credentials file.
            raise StoreError(
                _("{url}: the request failed ({kind})", url=url, kind=type(error).__name__),
                hint=format_text("{}; {}", _SETTINGS, _KEYS),
            ) from None


def _create_s3_client(settings: S3Settings) -> Any:
    """Create the client. Raises StoreError, and botocore's errors."""
    import boto3  # noqa: PLC0415 - optional
    from botocore.config import Config  # noqa: PLC0415
    from botocore.credentials import EnvProvider, SharedCredentialProvider  # noqa: PLC0415

    file = os.environ.get("AWS_SHARED_CREDENTIALS_FILE") or "~/.aws/credentials"
    keys = EnvProvider().load() or SharedCredentialProvider(file, os.environ.get("AWS_PROFILE") or "default").load()
    if keys is None:
        raise StoreError(_("{s3}{bucket}: no S3 credentials were found", s3=S3, bucket=settings.bucket), hint=_KEYS)
    if settings.ca_file is not None and not settings.ca_file.is_file():
        raise StoreError(_("ca_file {ca_file}: there is no such file", ca_file=settings.ca_file), hint=_SETTINGS)
    config = Config(
        defaults_mode="legacy",  # "auto" would ask the instance metadata service for the region
        connect_timeout=limits.CONNECT,
        read_timeout=limits.S3_SILENCE,
        retries={"mode": "standard", "total_max_attempts": limits.S3_ATTEMPTS},
        # Since 1.36, boto3 sends CRC trailers by default, which many S3-compatible servers reject.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        s3={"addressing_style": {None: "auto", True: "path", False: "virtual"}[settings.path_style]},
    )
    register_secrets(keys.secret_key, keys.token)
    session = boto3.Session(keys.access_key, keys.secret_key, keys.token, settings.region)
    verify = str(settings.ca_file) if settings.ca_file else None
    client = session.client(
        "s3", session.region_name or "us-east-1", endpoint_url=settings.url, verify=verify, config=config
    )
    for operation in ("PutObject", "UploadPart"):
        client.meta.events.register(f"before-sign.s3.{operation}", _add_content_md5_header)
    return client


def _add_content_md5_header(request: Any, **_others: object) -> None:
    """Send Content-MD5, which every S3 server accepts. A bucket with Object Lock rejects an upload without a checksum."""
    body, digest = request.body, hashlib.md5(usedforsecurity=False)
    start = body.tell()
    while chunk := body.read(bounds.MIB):
        digest.update(chunk)
    body.seek(start)
    del request.headers["Content-MD5"]  # a request can be signed again
    request.headers["Content-MD5"] = base64.b64encode(digest.digest()).decode()


def build_upload_metadata(cluster: str, content: Content, cluster_id: int | None = None) -> dict[str, str]:
    """Return the metadata by which `list_cluster_uploads` and `search_for_cluster` recognise an upload."""
    return {
        **({} if cluster_id is None else {"fleetrecover-cluster-id": f"{cluster_id:x}"}),
        "fleetrecover-peers": " ".join(url for member in content.members for url in member.peer_urls[:1]),
        "fleetrecover-cluster": cluster,
        "fleetrecover-revision": str(content.revision),
        "fleetrecover-sha256": content.identity,
    }


def resolve_s3_url(
    fleet: Fleet, transport: Transport, url: str, progress: Progress = ignore_progress
) -> tuple[BucketStore, SnapshotCopy]:
    """Return the store and the file for `s3://BUCKET/KEY`, with the inventory's endpoint if it has one. Raises InputError."""
    bucket, __, key = url.removeprefix(S3).partition("/")
    if not bucket or not posixpath.basename(key):
        raise InputError(_("{url} does not name an object", url=url), hint=_("write it as s3://BUCKET/KEY"))
    store = BucketStore(replace(fleet.s3 or S3Settings(bucket), bucket=bucket), progress, transport)
    return store, SnapshotCopy(None, url, posixpath.basename(key), 0, 0, SnapshotState.NOT_READ)


def fetch_snapshot_from_s3(
    fleet: Fleet, transport: Transport, url: str, directory: Path, progress: Progress = ignore_progress
) -> Obtained:
    """Prepare `s3://BUCKET/KEY` for a restore. Raises InputError, Refused."""
    return fetch_and_unpack_copy(*resolve_s3_url(fleet, transport, url, progress), directory)
