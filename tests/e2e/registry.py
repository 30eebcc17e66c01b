"""A mock registry for one image from `docker save`, on a lab host's loopback: `python3 registry.py ARCHIVE PORT`."""

import hashlib
import json
import sys
import tarfile
from http.server import BaseHTTPRequestHandler, HTTPServer

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"


def serve(archive, port):
    blobs = {}
    with tarfile.open(archive) as tar:

        def blob(name, kind):
            data = tar.extractfile(name).read()
            digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
            blobs[digest] = data
            return {"mediaType": f"application/vnd.docker.{kind}", "size": len(data), "digest": digest}

        [saved] = json.load(tar.extractfile("manifest.json"))
        config = blob(saved["Config"], "container.image.v1+json")
        layers = [blob(name, "image.rootfs.diff.tar.gzip") for name in saved["Layers"]]
    manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers}).encode()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            body = blobs.get(self.path.rpartition("/")[2], manifest)
            self.send_response(200)
            self.send_header("Content-Type", MANIFEST)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body if self.command == "GET" else b"")

        def do_HEAD(self):
            self.do_GET()

    HTTPServer(("127.0.0.1", port), Handler).serve_forever()


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]))
