"""A read-only S3 endpoint on loopback, whose buckets are the subdirectories of one directory."""

import contextlib
import email.utils
import http.server
import pathlib
import threading
import time
import urllib.parse
from collections.abc import Iterator
from xml.sax.saxutils import escape


def etag(path: pathlib.Path) -> str:
    return f'"{path.stat().st_mtime_ns:x}-{path.stat().st_size:x}"'


def listing(bucket: pathlib.Path, prefix: str, delimiter: str) -> bytes:
    """The response to ListObjectsV2, in one page."""
    files = (path for path in (bucket / prefix.rpartition("/")[0]).rglob("*") if path.is_file())
    entries = {}
    for key, path in sorted((path.relative_to(bucket).as_posix(), path) for path in files):
        if not key.startswith(prefix):
            continue
        if delimiter and delimiter in key[len(prefix) :]:
            key = key[: key.index(delimiter, len(prefix)) + 1]
            entries[key] = f"<CommonPrefixes><Prefix>{escape(key)}</Prefix></CommonPrefixes>"
        else:
            modified = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(path.stat().st_mtime))
            entries[key] = (
                f"<Contents><Key>{escape(key)}</Key><LastModified>{modified}</LastModified>"
                f"<ETag>{etag(path)}</ETag><Size>{path.stat().st_size}</Size></Contents>"
            )
    return f"<ListBucketResult>{''.join(entries.values())}</ListBucketResult>".encode()


@contextlib.contextmanager
def serve(root: pathlib.Path, port: int) -> Iterator[str]:
    """Yields the URL of the endpoint."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            # A client whose LIMIT is reached closes its connections.
            with contextlib.suppress(ConnectionError):
                super().handle()

        def do_GET(self) -> None:
            url = urllib.parse.urlsplit(self.path)
            path, query = root / urllib.parse.unquote(url.path).lstrip("/"), dict(urllib.parse.parse_qsl(url.query))
            if ".." in urllib.parse.unquote(self.path):
                self.respond(403, b"", {})
            elif "list-type" in query:
                self.respond(200, listing(path, query.get("prefix", ""), query.get("delimiter", "")), {})
            elif path.is_file():
                self.send_object(path)
            else:
                self.respond(404, b"", {})

        do_HEAD = do_GET

        def send_object(self, path: pathlib.Path) -> None:
            size = path.stat().st_size
            headers = {"ETag": etag(path), "Last-Modified": email.utils.formatdate(path.stat().st_mtime, usegmt=True)}
            if "Range" not in self.headers:
                return self.respond(200, path.read_bytes(), headers)
            first, last = self.headers["Range"].removeprefix("bytes=").split("-")
            start = int(first) if first else max(size - int(last), 0)
            end = min(int(last) + 1, size) if first and last else size
            with path.open("rb") as file:
                file.seek(start)
                self.respond(206, file.read(end - start), headers | {"Content-Range": f"bytes {start}-{end - 1}/{size}"})

        def respond(self, status: int, body: bytes, headers: dict[str, str]) -> None:
            self.send_response(status)
            for name, value in (headers | {"Content-Length": str(len(body))}).items():
                self.send_header(name, value)
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            pass

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 256

    with Server(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
