"""An S3 endpoint on loopback, whose buckets are the subdirectories of one directory."""

import contextlib
import email.utils
import http.server
import pathlib
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from xml.etree import ElementTree
from xml.sax.saxutils import escape

# The status, the body and the headers.
Response = tuple[int, bytes, dict[str, str]]


def etag(path: pathlib.Path) -> str:
    return f'"{path.stat().st_mtime_ns:x}-{path.stat().st_size:x}"'


def listing(bucket: pathlib.Path, prefix: str, delimiter: str, after: str) -> bytes:
    """The response to ListObjectsV2, in one page."""
    files = (path for path in (bucket / prefix.rpartition("/")[0]).rglob("*") if path.is_file())
    entries = {}
    for key, path in sorted((path.relative_to(bucket).as_posix(), path) for path in files):
        if not key.startswith(prefix) or key <= after:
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


def delete_objects(bucket: pathlib.Path, request: bytes) -> Response:
    keys = [key.text or "" for key in ElementTree.fromstring(request).iterfind(".//{*}Key")]
    if any(".." in key or key.startswith("/") for key in keys):
        return 403, b"", {}
    for key in keys:
        (bucket / key).unlink(missing_ok=True)
    deleted = "".join(f"<Deleted><Key>{escape(key)}</Key></Deleted>" for key in keys)
    return 200, f"<DeleteResult>{deleted}</DeleteResult>".encode(), {}


@contextlib.contextmanager
def serve(root: pathlib.Path, port: int, refuses: Callable[..., bool] = lambda request: False) -> Iterator[str]:
    """Yields the URL of the endpoint. `refuses` is asked before each request is served."""
    # Makes each request atomic, which conditional writes depend on.
    lock = threading.Lock()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            # A client whose LIMIT is reached closes its connections.
            with contextlib.suppress(ConnectionError):
                super().handle()

        def do_GET(self) -> None:
            length = int(self.headers.get("Content-Length", 0))
            body = self.rfile.read(length)
            if len(body) < length:
                raise ConnectionError("the client was killed")
            if refuses(self):
                return self.respond(403, b"", {})
            with lock:
                response = self.answer(body)
            self.respond(*response)

        do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

        def answer(self, body: bytes) -> Response:
            url = urllib.parse.urlsplit(self.path)
            path, query = root / urllib.parse.unquote(url.path).lstrip("/"), dict(urllib.parse.parse_qsl(url.query, True))
            if ".." in urllib.parse.unquote(self.path):
                return 403, b"", {}
            if "list-type" in query:
                return 200, listing(path, *(query.get(name, "") for name in ("prefix", "delimiter", "start-after"))), {}
            if self.command == "POST":
                return delete_objects(path, body) if "delete" in query else (501, b"", {})
            if self.command == "PUT":
                return self.put_object(path, body)
            if self.command == "DELETE":
                path.unlink(missing_ok=True)
                return 204, b"", {}
            return self.get_object(path) if path.is_file() else (404, b"", {})

        def put_object(self, path: pathlib.Path, body: bytes) -> Response:
            current = etag(path) if path.is_file() else None
            if current and "If-None-Match" in self.headers or self.headers.get("If-Match", current) != current:
                return 412, b"", {}
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(body)
            return 200, b"", {"ETag": etag(path)}

        def get_object(self, path: pathlib.Path) -> Response:
            size = path.stat().st_size
            headers = {"ETag": etag(path), "Last-Modified": email.utils.formatdate(path.stat().st_mtime, usegmt=True)}
            if "Range" not in self.headers:
                return 200, path.read_bytes(), headers
            first, last = self.headers["Range"].removeprefix("bytes=").split("-")
            start = int(first) if first else max(size - int(last), 0)
            end = min(int(last) + 1, size) if first and last else size
            with path.open("rb") as file:
                file.seek(start)
                return 206, file.read(end - start), headers | {"Content-Range": f"bytes {start}-{end - 1}/{size}"}

        def respond(self, status: int, body: bytes, headers: dict[str, str]) -> None:
            self.send_response(status)
            for name, value in (headers | {"Content-Length": str(len(body))}).items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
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
