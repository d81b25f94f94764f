"""As much of S3 as a Delta table needs, in memory and on loopback. It counts requests."""

import hashlib
import re
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from services import HOST

PAGE_KEYS = 1000


def tag(data: bytes) -> str:
    return f'"{hashlib.md5(data).hexdigest()}"'


class MemoryBucket(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, port: int) -> None:
        super().__init__((HOST, port), Handler)
        self.objects: dict[str, tuple[bytes, float]] = {}
        self.requests: list[str] = []
        self.shift_seconds = 0

    def list_page(self, query: dict[str, str]) -> str:
        prefix = query.get("prefix", "")
        after = query.get("continuation-token", query.get("start-after", ""))
        keys = [key for key in sorted(self.objects) if key.startswith(prefix) and key > after]
        entries = set()
        for key in keys[:PAGE_KEYS]:
            if "delimiter" in query and (end := key.find("/", len(prefix))) >= 0:
                entries.add(f"<CommonPrefixes><Prefix>{key[: end + 1]}</Prefix></CommonPrefixes>")
                continue
            data, modified = self.objects[key]
            stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(modified))
            entries.add(
                f"<Contents><Key>{key}</Key><Size>{len(data)}</Size><ETag>{tag(data)}</ETag>"
                f"<LastModified>{stamp}</LastModified></Contents>"
            )
        if len(keys) > PAGE_KEYS:
            entries.add(f"<NextContinuationToken>{keys[PAGE_KEYS - 1]}</NextContinuationToken>")
        return f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>"


class Handler(BaseHTTPRequestHandler):
    server: MemoryBucket

    def log_message(self, format: str, *args: object) -> None:
        pass

    def execute(self) -> tuple[int, bytes, dict[str, str]]:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url, objects = urlsplit(self.path), self.server.objects
        key = unquote(url.path)[1:].partition("/")[2]
        if "list-type" in url.query:
            return 200, self.server.list_page(dict(parse_qsl(url.query))).encode(), {}
        if self.command == "PUT":
            if "If-None-Match" in self.headers and key in objects:
                return 412, b"", {}
            objects[key] = (body, time.time() + self.server.shift_seconds)
            return 200, b"", {"ETag": tag(body)}
        if self.command in ("POST", "DELETE"):
            deleted = ""
            for name in re.findall("<Key>(.*?)</Key>", body.decode()) or [key]:
                objects.pop(name, None)
                deleted += f"<Deleted><Key>{name}</Key></Deleted>"
            return 200, f"<DeleteResult>{deleted}</DeleteResult>".encode(), {}
        if key not in objects:
            return 404, b"", {}
        data, modified = objects[key]
        headers = {"ETag": tag(data), "Last-Modified": formatdate(modified, usegmt=True)}
        if "Range" not in self.headers:
            return 200, data, headers
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        headers["Content-Range"] = f"bytes {first}-{min(last, len(data) - 1)}/{len(data)}"
        return 206, data[first : last + 1], headers

    def respond(self) -> None:
        self.server.requests.append(self.requestline)
        status, body, headers = self.execute()
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond
