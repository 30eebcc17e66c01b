"""An S3 client over a dictionary, for tests that choose when an object was uploaded. It opens no connection."""

import io
import zlib
from datetime import UTC, datetime

from botocore import exceptions
from botocore.response import StreamingBody

from fleetrecover.model import S3Settings

SETTINGS = S3Settings("backups", "http://127.0.0.1:1")


def _error(status):
    return exceptions.ClientError({"Error": {"Code": str(status)}, "ResponseMetadata": {"HTTPStatusCode": status}}, "")


class MemoryBucket:
    """Takes the place of boto3's client. The keys in `denied` cannot be downloaded."""

    exceptions = exceptions

    def __init__(self, monkeypatch):
        self.objects = {}
        self.denied = set()
        self.downloads = []
        monkeypatch.setattr("fleetrecover.snapshots.bucket._create_s3_client", lambda _: self)

    def add(self, key, data, *, at, metadata=None):
        self.objects[key] = {
            "Key": key,
            "ETag": f"{zlib.crc32(data):x}",
            "Size": len(data),
            "LastModified": datetime.fromtimestamp(at, UTC),
            "Metadata": metadata or {},
            "data": data,
        }

    def get_paginator(self, _operation):
        return self

    def paginate(self, **_request):
        return [{"Contents": list(self.objects.values())}]

    def head_object(self, **request):
        if request["Key"] not in self.objects:
            raise _error(404)
        return self.objects[request["Key"]]

    def get_object(self, **request):
        if request["Key"] in self.denied:
            raise _error(403)
        self.downloads.append(request["Key"])
        data = self.head_object(**request)["data"]
        return {"ContentLength": len(data), "Body": StreamingBody(io.BytesIO(data), len(data))}

    def delete_object(self, **request):
        del self.objects[request["Key"]]
