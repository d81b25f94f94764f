"""Local files as objects in an S3 bucket on loopback: SeaweedFS behind a delaying proxy."""

import contextlib
import glob
import http.client
import json
import os
import shutil
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterable, Iterator

from delay_proxy import DelayProxy
from services import HOST, START_SECONDS_MAX, service

NAME = "bench"
KEY, SECRET, REGION = "dummykey", "dummysecret", "us-east-1"
# Uploads are unsigned, which saves a client library. The engines sign their requests.
IDENTITIES = [
    {"name": "anonymous", "actions": ["Admin", "Write"]},
    {
        "name": "engine",
        "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
        "actions": ["Read", "List", "Write"],
    },
]


def object_key(path: str) -> str:
    return os.path.relpath(path, tempfile.gettempdir())


def url(path: str) -> str:
    return f"s3://{NAME}/{object_key(path)}"


def client_options(port: int) -> dict[str, str]:
    return {
        "aws_access_key_id": KEY,
        "aws_secret_access_key": SECRET,
        "aws_region": REGION,
        "aws_endpoint_url": f"http://{HOST}:{port}",
        "aws_allow_http": "true",
    }


def duckdb_setup(port: int) -> list[str]:
    """Statements that load `httpfs`, from its PyPI package if present, and select the bucket."""
    extension = "httpfs"
    with contextlib.suppress(ImportError):
        import duckdb_extension_httpfs

        package = os.path.dirname(duckdb_extension_httpfs.__file__)
        (extension,) = glob.glob(f"{package}/**/httpfs.duckdb_extension", recursive=True)
    return [
        "SET autoinstall_known_extensions = false",
        "SET allow_persistent_secrets = false",
        f"LOAD '{extension}'",
        f"CREATE SECRET (TYPE s3, KEY_ID '{KEY}', SECRET '{SECRET}', REGION '{REGION}',"
        f" ENDPOINT '{HOST}:{port}', URL_STYLE 'path', USE_SSL false)",
    ]


def replace_credentials(port: int) -> None:
    """Keeps child processes from using the user's own credentials or endpoint."""
    for name in list(os.environ):
        if name.startswith("AWS_"):
            del os.environ[name]
    os.environ.update(
        {name.upper(): value for name, value in client_options(port).items()},
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        AWS_EC2_METADATA_DISABLED="true",
    )


def server_command(root: str, port: int) -> list[str]:
    """SeaweedFS takes eight ports, of which the first speaks S3."""
    with open(f"{root}/s3.json", "w") as config:
        json.dump({"identities": IDENTITIES}, config)
    command = ["weed", "-logtostderr", "server", f"-dir={root}", f"-ip={HOST}", f"-ip.bind={HOST}"]
    command += ["-master.telemetry=false", "-master.peers=none", "-volume.max=40"]
    command += ["-s3", f"-s3.config={config.name}", "-s3.port.iceberg=0"]
    command += [f"-{part}.localSocket={root}/{part}.sock" for part in ("s3", "filer")]
    for number, part in enumerate(["s3", "master", "volume", "filer"]):
        command += [f"-{part}.port={port + number}", f"-{part}.port.grpc={port + number + 4}"]
    return command


def connect(port: int) -> http.client.HTTPConnection:
    """The server announces its port shortly before it listens."""
    connection = http.client.HTTPConnection(HOST, port, timeout=120, blocksize=1 << 20)
    deadline = time.monotonic() + START_SECONDS_MAX
    while True:
        try:
            connection.connect()
            return connection
        except ConnectionRefusedError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def upload(connection: http.client.HTTPConnection, path: str, key: str) -> None:
    # With this type, SeaweedFS does not compress text, which every read would have to undo.
    headers = {"Content-Type": "binary/octet-stream", "Content-Length": str(os.path.getsize(path))}
    with open(path, "rb") as file:
        connection.request("PUT", urllib.parse.quote(f"/{NAME}/{key}"), file, headers)
    response = connection.getresponse()
    body = response.read().decode()
    if response.status != 200:
        raise RuntimeError(f"cannot upload {path}: {response.status} {body}")


@contextlib.contextmanager
def serve_directly(paths: Iterable[str], port: int) -> Iterator[None]:
    """Serves the files on `port`. The objects are kept in memory."""
    if not shutil.which("weed"):
        sys.exit("this benchmark needs SeaweedFS on PATH (`weed`, conda-forge package seaweedfs)")
    replace_credentials(port)
    # A new server would wait for other servers to join before it creates more volumes.
    os.environ["WEED_MASTER_VOLUME_GROWTH_COPY_1"] = "1"
    with (
        tempfile.TemporaryDirectory(prefix="swath-bucket-", dir="/dev/shm") as root,
        service(server_command(root, port), "Start Seaweed S3 API Server"),
    ):
        with contextlib.closing(connect(port)) as connection:
            # The first upload waits for the server to warm up, and fails if it has several chunks.
            upload(connection, __file__, "first")
            for path in sorted(paths):
                upload(connection, path, object_key(path))
        yield


@contextlib.contextmanager
def serve(paths: Iterable[str], port: int, delay_seconds: float) -> Iterator[DelayProxy]:
    """Serves the files through a proxy on `port`, for reading."""
    proxy = DelayProxy(port, port + 1, delay_seconds)
    with proxy.running(), serve_directly(paths, port + 1):
        replace_credentials(port)
        yield proxy
