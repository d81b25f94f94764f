"""A REST catalog and an S3 bucket on loopback, which check the credentials of each request."""

import http.server
import json
import threading
import urllib.parse

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from .writer import numbers

SECRET = "hunter2+/="
PREFIX = "arn%3Aaws%3Ax%2Fb"
TABLES = {("sales",): ["a", "orders", "b"], ("sales", "eu west"): ["Orders"]}
SUM = "SELECT count(*), sum(id) FROM"


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def reply(self, status, body, **headers):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_POST(self):
        form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        if (form["client_id"], form["client_secret"]) != (["me"], [SECRET]):
            return self.reply(401, {"error": "invalid_client", "error_description": f"not {form['client_secret']}"})
        self.server.grant_count += 1
        self.server.token = f"granted{self.server.grant_count}"
        self.reply(200, {"access_token": self.server.token, "expires_in": 3600})

    def is_signed(self):
        """Whether botocore computes the same signature."""
        found = self.headers.get("Authorization", "")
        names = found.partition("SignedHeaders=")[2].split(",")[0].split(";")
        request = AWSRequest("GET", self.server.url + self.path, {name: self.headers[name] for name in names if name})
        request.context["timestamp"] = self.headers.get("X-Amz-Date", "")
        signer = SigV4Auth(Credentials("own", SECRET), "s3tables", "eu-west-1")
        return found.endswith(
            signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        )

    def do_GET(self):
        server, url = self.server, urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        if url.path.startswith("/bucket"):
            return self.read_object(url.path, query)
        server.requests.append(self.headers.get("Authorization"))
        if server.truncation_count:
            server.truncation_count -= 1
            return self.reply(200, b"{", **{"Content-Length": 9})
        if server.failures:
            return self.reply(server.failures.pop(), {}, Location="http://127.0.0.1:1/")
        if not (self.is_signed() if server.token is None else server.requests[-1] == f"Bearer {server.token}"):
            return self.reply(401, {"error": {"message": f"rejected {server.requests[-1]}"}})
        path = url.path.removeprefix(f"{server.base}/v1/{PREFIX}/")
        match [urllib.parse.unquote(part) for part in path.split("/")]:
            case ["", "v1", "config"]:
                self.reply(200, {"defaults": {}, "overrides": {"prefix": PREFIX, **server.overrides}})
            case ["namespaces"]:
                parent = tuple(query["parent"].split("\x1f")) if "parent" in query else ()
                self.reply_page("namespaces", [it for it in TABLES if it[:-1] == parent], query)
            case ["namespaces", namespace, "tables"] if tuple(namespace.split("\x1f")) in TABLES:
                self.reply_page("identifiers", [{"name": it} for it in TABLES[tuple(namespace.split("\x1f"))]], query)
            case ["namespaces", namespace, "tables", name] if name in TABLES.get(tuple(namespace.split("\x1f")), []):
                self.load_table()
            case _:
                self.reply(404, {"error": {"message": "not found"}})

    do_HEAD = do_GET

    def reply_page(self, key, items, query):
        start = int(query.get("pageToken", "a&0")[2:])
        token = f"a&{start + 2}" if start + 2 < len(items) else None
        self.reply(200, {key: items[start : start + 2], "next-page-token": token})

    def load_table(self):
        server = self.server
        body = {"metadata-location": "s3://bucket/t/metadata/v3.metadata.json", "metadata": server.table.metadata()}
        if self.headers.get("X-Iceberg-Access-Delegation") == "vended-credentials":
            if server.rotates:
                server.key += "x"
                server.table.snapshots = server.table.snapshots[:1]
            keys = {"s3.access-key-id": server.key, "s3.secret-access-key": SECRET, "s3.session-token": SECRET}
            wrong = {"prefix": "s3://bucket/", "config": keys | {"s3.access-key-id": "wrong"}}
            body["config"] = {"s3.endpoint": server.url}
            body["storage-credentials"] = [wrong, {"prefix": "s3://bucket/t", "config": keys}]
        self.reply(200, body | server.more)
        if server.revokes:
            server.token = "revoked"

    def read_object(self, path, query):
        if f"Credential={self.server.key}/" not in self.headers.get("Authorization", ""):
            return self.reply(403, b"<Error><Code>AccessDenied</Code></Error>")
        root = self.server.table.root.parent
        if "prefix" in query:
            found = (it for it in sorted((root / query["prefix"]).rglob("*")) if it.is_file())
            entry = "<Contents><Key>{}</Key><Size>{}</Size><LastModified>2024-01-01T00:00:00Z</LastModified></Contents>"
            entries = "".join(entry.format(it.relative_to(root), it.stat().st_size) for it in found)
            return self.reply(200, f"<ListBucketResult>{entries}</ListBucketResult>".encode())
        file = root / path.removeprefix("/bucket/")
        if not file.is_file():
            return self.reply(404, b"")
        data, headers = (file.read_bytes(), {"ETag": '"1"', "Last_Modified": "Mon, 01 Jan 2024 00:00:00 GMT"})
        if "Range" not in self.headers:
            return self.reply(200, data, **headers)
        start, end = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        self.reply(206, data[start : end + 1], Content_Range=f"bytes {start}-{end}/{len(data)}", **headers)


@pytest.fixture
def catalog(swath):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.url = f"http://127.0.0.1:{server.server_port}"
    server.table = numbers(swath.directory / "bucket" / "t", location="s3://bucket/t")
    server.token, server.key, server.grant_count, server.revokes = (SECRET, "vended", 0, False)
    server.requests, server.failures, server.more = [], [], {}
    server.base, server.overrides, server.truncation_count, server.rotates = ("", {}, 0, False)
    server.attach = lambda options=f"TOKEN '{SECRET}'": (
        f"ATTACH 'w' AS lake (TYPE iceberg, ENDPOINT '{server.url}', {options});\n"
    )
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    yield server
    server.shutdown()
    server.server_close()


def use_own_keys(swath, catalog):
    keys = {"AWS_ACCESS_KEY_ID": "own", "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_ENDPOINT_URL": catalog.url}
    swath.environment |= keys


def test_a_table_in_a_store_without_a_catalog(swath, catalog):
    use_own_keys(swath, catalog)
    catalog.key = "own"
    for table in ["'s3://bucket/t'", "iceberg_scan('s3://bucket/t/metadata/v3.metadata.json')"]:
        assert swath.lines(f"{SUM} {table}", "--fatal-notes") == ["6,23"]
    assert "Iceberg" in swath.error("INSERT INTO 's3://bucket/t' VALUES (1, 1)")
    assert "Iceberg" in swath.error("COPY (SELECT 1 AS id) TO 's3://bucket/t' (FORMAT delta)")
    (catalog.table.root / "metadata/version-hint.text").unlink()
    assert swath.lines(f"{SUM} 's3://bucket/t'") == ["6,23"]
    catalog.table.add(str(catalog.table.root / "data/1.parquet"), 5)
    catalog.table.commit()
    assert "names a local file" in swath.error("FROM 's3://bucket/t'")


def test_a_missing_version_has_a_hint_that_works(swath, catalog):
    use_own_keys(swath, catalog)
    hint = swath.error(catalog.attach() + "FROM lake.sales.orders AT (VERSION => 9)").split("to list the versions: ")[1]
    assert len(swath.lines(catalog.attach() + hint)) == 3


def test_tables_are_read_with_vended_credentials(swath, catalog):
    use_own_keys(swath, catalog)
    for query, rows in [
        (f"{SUM} lake.sales.orders", ["6,23"]),
        ('SELECT max(orders.id) FROM LAKE.sales."eu west"."Orders"', ["8"]),
        (f"{SUM} lake.sales.orders AT (VERSION => 1)", ["10,45"]),
        ("SELECT count(*) FROM (DESCRIBE HISTORY lake.sales.orders)", ["3"]),
        ("SELECT count(*) FROM (DESCRIBE lake.sales.orders)", ["2"]),
        ("SHOW TABLES FROM lake", ["sales,a", "sales,b", "sales,orders", "sales.eu west,Orders"]),
        ('SHOW TABLES FROM lake.sales."eu west"', ["sales.eu west,Orders"]),
    ]:
        assert swath.lines(catalog.attach() + query) == rows, query
    swath.lines(catalog.attach() + "COPY (FROM lake.sales.orders) TO 'copy' (FORMAT delta)")
    assert swath.lines(f"{SUM} 'copy'") == ["6,23"]
    assert "SHOW TABLES FROM lake" in swath.error(catalog.attach() + "FROM lake.sales.other")
    assert "does not exist" in swath.error(catalog.attach() + "DETACH lake; FROM lake.sales.orders")
    assert "already exists" in swath.error(catalog.attach() * 2)
    catalog.key = "own"
    own = catalog.attach(f"TOKEN '{SECRET}', ACCESS_DELEGATION_MODE 'none'")
    assert swath.lines(f"{own} {SUM} lake.sales.orders") == ["6,23"]


def test_an_attached_database_is_read_only(swath, catalog):
    for sql in [
        "INSERT INTO lake.sales.orders VALUES (1, 1)",
        "DELETE FROM lake.sales.orders",
        "CREATE TABLE lake.sales.new AS SELECT 1",
        "CREATE VIEW lake.sales.new AS SELECT 1",
        "CREATE SCHEMA lake.new",
        "DROP TABLE IF EXISTS lake.sales.orders",
        "DROP SCHEMA IF EXISTS lake.sales",
        "ALTER TABLE lake.sales.orders RENAME TO other",
        "VACUUM lake.sales.orders",
        "CREATE VIEW v AS FROM lake.sales.orders; DELETE FROM v",
    ]:
        assert "read-only" in swath.error(catalog.attach() + sql), sql


def test_an_expired_oauth2_token_is_replaced(swath, catalog):
    catalog.revokes = True
    attach = catalog.attach(f"CLIENT_ID 'me', CLIENT_SECRET '{SECRET}'")
    assert swath.lines(f"{attach} {SUM} lake.sales.a; {SUM} lake.sales.b")[::2] == ["6,23", "6,23"]
    assert catalog.grant_count == 2


def test_requests_are_signed(swath, catalog):
    catalog.token = None
    attach = catalog.attach("AUTHORIZATION_TYPE 'sigv4', SIGV4_SERVICE 's3tables', SIGV4_REGION 'eu-west-1'")
    assert "needs AWS credentials" in swath.error(attach)
    use_own_keys(swath, catalog)
    assert swath.lines(f'{attach} {SUM} lake.sales."eu west"."Orders"') == ["6,23"]
    assert len(swath.lines(f"{attach} SHOW TABLES FROM lake")) == 4


def test_requests_are_retried_but_not_redirected(swath, catalog):
    catalog.failures = [503, 429, 502]
    catalog.truncation_count = 2
    assert swath.lines(f"{catalog.attach()} {SUM} lake.sales.orders") == ["6,23"]
    catalog.failures = [307]
    assert "redirects are not followed" in swath.error(catalog.attach())


def test_a_transaction_keeps_its_snapshot_but_not_its_credentials(swath, catalog):
    catalog.rotates = True
    query = f"{SUM} lake.sales.orders;"
    assert swath.lines(f"{catalog.attach()} BEGIN; {query} {query} COMMIT; {query}")[::2] == ["6,23", "6,23", "10,45"]


def test_the_catalog_can_move_its_clients_within_its_server(swath, catalog):
    query = f"{catalog.attach()} {SUM} lake.sales.orders"
    catalog.overrides = {"uri": f"http://localhost:{catalog.server_port}/moved"}
    assert swath.lines(query) == ["6,23"]
    catalog.base = "/moved"
    assert f"ENDPOINT '{catalog.overrides['uri']}'" in swath.error(query)
    catalog.overrides = {"uri": f"{catalog.url}/moved/"}
    assert swath.lines(query) == ["6,23"]


def test_remote_signing_is_named_when_the_store_denies_access(swath, catalog):
    use_own_keys(swath, catalog)
    catalog.more = {"config": {"s3.remote-signing-enabled": "true"}, "storage-credentials": []}
    query = f"{catalog.attach()} {SUM} lake.sales.orders"
    assert "remote signing" in swath.error(query)
    catalog.key = "own"
    assert swath.lines(query) == ["6,23"]


def test_secrets_of_the_environment_go_only_to_their_endpoint(swath, catalog):
    swath.environment |= {"ICEBERG_ENDPOINT": catalog.url, "ICEBERG_TOKEN": SECRET}
    assert swath.lines(f"ATTACH 'lake' (TYPE iceberg); {SUM} lake.sales.orders") == ["6,23"]
    swath.environment["ICEBERG_ENDPOINT"] = "http://127.0.0.1:1"
    assert "401" in swath.error(catalog.attach("READ_ONLY"))
    assert catalog.requests[-1] is None


def allow(*roots):
    return [flag for root in roots for flag in ("--allow-dir", root)]


def test_the_sandbox_applies_to_the_catalog_and_to_what_it_names(swath, catalog):
    query = f'{catalog.attach()} {SUM} lake.sales."eu west"."Orders"'
    assert "outside the allowed" in swath.error(query, *allow("s3://bucket"))
    assert catalog.requests == []
    assert "s3://bucket/t/metadata" in swath.error(query, *allow(catalog.url))
    assert f"{catalog.url} is outside" in swath.error(query, *allow(f"{catalog.url}/v1", "s3://bucket"))
    assert swath.lines(query, *allow(catalog.url, "s3://bucket/t")) == ["6,23"]
    oauth = catalog.attach("CLIENT_ID 'me', CLIENT_SECRET 'x', OAUTH2_SERVER_URI 'http://127.0.0.1:1/token'")
    assert "outside the allowed" in swath.error(oauth, *allow(catalog.url))


def test_restrictions_of_the_catalog_are_refused_by_name(swath, catalog):
    for catalog.more, name in [
        ({"config": {"scan-planning-mode": "server"}}, "scan planning"),
        ({"read-restrictions": {"required-row-filter": {"type": "false"}}}, "row filters"),
    ]:
        assert name in swath.error(catalog.attach() + "FROM lake.sales.orders")


def test_no_secret_is_shown_or_stored(swath, catalog):
    view = "CREATE MATERIALIZED VIEW m AS SELECT sum(id) FROM lake.sales.orders;"
    scripts = [
        catalog.attach() + view + "FROM m; SHOW CREATE VIEW m; EXPLAIN ANALYZE FROM lake.sales.a; SHOW ALL",
        catalog.attach().strip() + " SELECT nothing FROM lake.sales.a",
        "EXPLAIN " + catalog.attach(),
        catalog.attach(f"TOKEN '{SECRET}x'"),
        catalog.attach(f"CLIENT_ID 'me', CLIENT_SECRET '{SECRET}x'"),
        catalog.attach(f"TOKEN '{SECRET}' 'more'"),
        catalog.attach(f'TOKEN "{SECRET}"'),
        catalog.attach(f"TOKEN = '{SECRET}'"),
        catalog.attach(f"TOKEN '{SECRET}"),
        catalog.attach(f"TOKEN '{SECRET}\n'"),
    ]
    for idx, script in enumerate(scripts):
        done = swath.run(script, "--catalog", "db")
        assert (done.returncode == 0) == (idx == 0), done.stderr
        assert "hunter2" not in done.stdout + done.stderr, script
    stored = [path for path in swath.directory.rglob("*") if path.is_file() and path.name != "script.sql"]
    assert [path for path in stored if b"hunter2" in path.read_bytes()] == []
