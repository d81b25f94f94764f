"""An HTTP proxy that delays each request, and counts requests and response bytes.

It shares the processors with the engines, so responses are moved by `splice` and never parsed.
Requests must have no body, which holds for listing and reading objects.
"""

import contextlib
import fcntl
import multiprocessing
import os
import socket
import threading
import time
from collections.abc import Iterator

from services import HOST

PIPE_BYTES = 1 << 20


class DelayProxy:
    def __init__(self, port: int, upstream_port: int, delay_seconds: float) -> None:
        self.port, self.upstream_port, self.delay_seconds = port, upstream_port, delay_seconds
        self.requests = multiprocessing.Value("q", 0)
        self.bytes = multiprocessing.Value("q", 0)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Serves from another process, because peers fork this one and it must have no threads."""
        with socket.create_server((HOST, self.port), backlog=1024) as listener:
            context = multiprocessing.get_context("fork")
            child = context.Process(target=self.accept, args=(listener,), daemon=True)
            child.start()
        try:
            yield
        finally:
            child.kill()
            child.join()

    def accept(self, listener: socket.socket) -> None:
        while True:
            client, _ = listener.accept()
            threading.Thread(target=self.relay, args=(client,), daemon=True).start()

    def relay(self, client: socket.socket) -> None:
        with client, socket.create_connection((HOST, self.upstream_port)) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = threading.Thread(target=self.forward_responses, args=(server, client))
            responses.start()
            self.forward_requests(client, server)
            responses.join()

    def forward_requests(self, client: socket.socket, server: socket.socket) -> None:
        with shutting_down(server), client.makefile("rb") as lines:
            request = b""
            for line in lines:
                request += line
                if line == b"\r\n":
                    with self.requests.get_lock():
                        self.requests.value += 1
                    time.sleep(self.delay_seconds)
                    server.sendall(request)
                    request = b""

    def forward_responses(self, server: socket.socket, client: socket.socket) -> None:
        reader, writer = os.pipe()
        # The total size of a user's pipes is limited; a small pipe is only slower.
        with contextlib.suppress(PermissionError):
            fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        with shutting_down(client):
            while pending := os.splice(server.fileno(), writer, PIPE_BYTES):
                with self.bytes.get_lock():
                    self.bytes.value += pending
                while pending:
                    pending -= os.splice(reader, client.fileno(), pending)
        os.close(reader)
        os.close(writer)


@contextlib.contextmanager
def shutting_down(target: socket.socket) -> Iterator[None]:
    """Passes on the end of a connection, which also wakes the thread of the other direction."""
    try:
        with contextlib.suppress(ConnectionError):
            yield
    finally:
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
