"""Connection strings, secrets, variables, the password file and TLS."""

import os
import pwd
import shutil
import subprocess
from urllib.parse import quote

import pytest
from support import PASSWORD, Postgres, error, literal, name, rows

WHO = "FROM postgres_query('pg', 'SELECT current_user, ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()')"
ODD_PASSWORD = PASSWORD + " @:/?#%&='\\é"


@pytest.fixture(scope="module")
def db(server):
    with server.create_database() as database:
        database.execute(f"""CREATE USER odd PASSWORD {literal(ODD_PASSWORD)};
            CREATE TABLE t AS SELECT 1 AS id; GRANT SELECT ON t TO PUBLIC;
            SET password_encryption = 'md5'; CREATE USER md5_user PASSWORD '{PASSWORD}'; RESET password_encryption""")
        yield database


def attach(text, options=""):
    return f"ATTACH {literal(text)} AS pg (TYPE postgres{options})"


def pairs(db, rest):
    return f"host=127.0.0.1 port={db.server.port} dbname={db.name} {rest}"


def test_connection_strings(db, swath, closed_port):
    escaped = ODD_PASSWORD.replace("\\", "\\\\").replace("'", "\\'")
    for text, expected in [
        (f"postgresql://app:{PASSWORD}@{db.address}/{db.name}", ("app", True)),
        (f"postgres://odd:{quote(ODD_PASSWORD, safe='')}@{db.address}/{db.name}", ("odd", True)),
        (f"postgresql://{db.address}/{db.name}?user=app&password={PASSWORD}&sslmode=disable", ("app", False)),
        (f"postgresql://admin@127.0.0.1:{closed_port},{db.address}/{db.name}", ("admin", True)),
        (pairs(db, f"user = odd password = '{escaped}'"), ("odd", True)),
        (pairs(db, f"user=md5_user password={PASSWORD}"), ("md5_user", True)),
        (pairs(db, f"user=app password={PASSWORD} channel_binding=require"), ("app", True)),
        (f"host={db.server.directory} port={db.server.port} dbname={db.name} user=app sslmode=require", ("app", False)),
    ]:
        assert swath.rows(attach(text), WHO) == [expected], text


def test_a_failed_login_names_the_server_and_the_cause(db, swath, closed_port):
    for text, cause in [
        (pairs(db, f"user=app password={PASSWORD}-wrong"), "password authentication failed"),
        (pairs(db, "user=app"), "password"),
        (pairs(db, "user=admin dbname=nope"), 'database "nope" does not exist'),
        (pairs(db, f"user=admin port={closed_port}"), "refused"),
    ]:
        failure = swath.error(attach(text)).splitlines()[0]
        assert failure.startswith("cannot connect to postgresql://127.0.0.1:") and cause in failure


def test_secrets(db, swath):
    options = f"TYPE postgres, HOST '127.0.0.1', PORT {db.server.port}, DATABASE {db.name}"
    default = f"CREATE SECRET ({options}, USER 'app', PASSWORD '{PASSWORD}')"
    named = f"CREATE SECRET s ({options}, USER 'odd', PASSWORD {literal(ODD_PASSWORD)})"
    assert swath.rows(default, named, attach(""), WHO) == [("app", True)]
    assert swath.rows(default, named, attach("", ", SECRET s"), WHO) == [("odd", True)]
    assert swath.rows(default, attach("user=admin"), WHO) == [("admin", True)]
    assert swath.rows(default, "FROM postgres_scan('', 'public', 't')") == [(1,)]
    assert "secret" in swath.error(named, "DROP SECRET s", attach("", ", SECRET s"))


def test_the_password_of_a_secret_goes_only_to_its_host(db, swath):
    secret = f"CREATE SECRET (TYPE postgres, HOST {literal(db.server.directory)}, USER 'app', PASSWORD '{PASSWORD}')"
    assert "password" in swath.error(secret, attach(pairs(db, "user=app"))).splitlines()[0]


def test_variables(db, swath):
    variables = {"PGPORT": str(db.server.port), "PGDATABASE": db.name, "PGUSER": "app", "PGPASSWORD": PASSWORD}
    assert swath.rows(attach(""), WHO, variables=variables) == [("app", True)]
    assert swath.rows(attach("user=admin"), WHO, variables=variables | {"PGSSLMODE": "disable"}) == [("admin", False)]
    variables |= {"PGAPPNAME": "nightly", "PGOPTIONS": "-c work_mem=7MB"}
    settings = "SELECT current_setting('application_name'), current_setting('work_mem')"
    found = swath.rows(attach(""), f"FROM postgres_query('pg', {literal(settings)})", variables=variables)
    assert found == [("nightly", "7MB")]


def test_the_password_file(db, swath):
    escaped = ODD_PASSWORD.replace("\\", "\\\\").replace(":", "\\:")
    path = swath.directory / ".pgpass"
    path.touch(0o600)
    lines = ["# a comment", "*:*:other:app:wrong", f"{db.address}:{db.name}:app:{PASSWORD}", f"*:*:*:odd:{escaped}"]
    path.write_text("\n".join([*lines, "*:*:*:*:wrong"]))
    for user in ["app", "odd"]:
        assert swath.rows(attach(pairs(db, f"user={user}")), WHO) == [(user, True)]
    moved = path.rename(swath.directory / "moved")
    assert swath.rows(attach(pairs(db, "user=app")), WHO, variables={"PGPASSFILE": str(moved)}) == [("app", True)]


def test_the_user_of_the_system_is_the_default(db, swath):
    user = pwd.getpwuid(os.geteuid()).pw_name
    if user not in db.column("SELECT rolname FROM pg_roles"):
        db.execute(f"CREATE USER {name(user)} PASSWORD '{PASSWORD}'")
    path = swath.directory / ".pgpass"
    path.touch(0o600)
    path.write_text(f"{db.address}:{db.name}:{user}:{PASSWORD}\n")
    assert swath.rows(attach(db.shown), WHO) == [(user, True)]


@pytest.mark.parametrize("mode", ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"])
def test_sslmode(db, swath, certificates, server_without_tls, mode):
    needs_tls = mode not in ["disable", "allow", "prefer"]
    for host, authority, is_accepted in [
        ("db.test", "ca", True),
        ("wrong.test", "ca", mode != "verify-full"),
        ("db.test", "other", not needs_tls),
        ("db.test", None, not mode.startswith("verify")),
    ]:
        # With hostaddr, the name is only compared with the certificate.
        text = pairs(db, f"user=admin host={host} hostaddr=127.0.0.1 sslmode={mode}")
        text += f" sslrootcert={certificates / authority}.crt" if authority else ""
        result = swath.run(attach(text), WHO)[-1]
        if is_accepted:
            is_encrypted = needs_tls or (mode == "prefer" and authority != "other")
            assert rows(result) == [("admin", is_encrypted)], text
        else:
            assert "certificate" in error(result), text

    text = f"host=127.0.0.1 port={server_without_tls.port} dbname=postgres user=admin sslmode={mode}"
    result = swath.run(attach(text), WHO)[-1]
    assert "TLS" in error(result) if needs_tls else rows(result) == [("admin", False)]


def test_client_certificates_and_the_default_files(db, swath, certificates):
    text = pairs(db, "user=certified host=db.test hostaddr=127.0.0.1 sslmode=verify-full")
    root = f" sslrootcert={certificates}/ca.crt"
    assert "certificate" in swath.error(attach(text + root))
    assert "missing.crt" in swath.error(attach(text + " sslrootcert=missing.crt"))
    client = f" sslcert={certificates}/client.crt sslkey={certificates}/client.key"
    assert swath.rows(attach(text + root + client), WHO) == [("certified", True)]

    defaults = swath.directory / ".postgresql"
    defaults.mkdir()
    for source, target in [("ca.crt", "root.crt"), ("client.crt", "postgresql.crt"), ("client.key", "postgresql.key")]:
        shutil.copy(certificates / source, defaults / target)
    assert swath.rows(attach(text), WHO) == [("certified", True)]


def test_each_host_has_its_own_password(db, swath, closed_port):
    path = swath.directory / ".pgpass"
    path.touch(0o600)
    text = f"host=127.0.0.1,127.0.0.1 port={closed_port},{db.server.port} dbname={db.name} user=app"
    path.write_text(f"*:{closed_port}:*:app:{PASSWORD}\n")
    assert "password" in swath.error(attach(text))
    path.write_text(f"*:{closed_port}:*:app:wrong\n*:{db.server.port}:*:app:{PASSWORD}\n")
    assert swath.rows(attach(text), WHO) == [("app", True)]
    path.chmod(0o644)
    assert ".pgpass" in swath.error(attach(text))


@pytest.mark.parametrize(
    ("wanted", "is_accepted"),
    [("primary", True), ("read-only", True), ("prefer-standby", True), ("read-write", False), ("standby", False)],
)
def test_target_session_attrs_of_a_read_only_session_on_a_primary(db, swath, wanted, is_accepted):
    text = pairs(db, f"user=admin options=-cdefault_transaction_read_only=on target_session_attrs={wanted}")
    assert ("error" not in swath.run(attach(text))[-1]) == is_accepted


AUTHORITY = """
[ca]
default_ca = own
[own]
database = index.txt
serial = serial
new_certs_dir = .
certificate = ca.crt
private_key = ca.key
default_md = sha256
default_days = 1
default_crl_days = 1
policy = any
x509_extensions = leaf
[any]
commonName = supplied
[leaf]
basicConstraints = CA:FALSE
"""
PAST = ["-startdate", "20200101000000Z", "-enddate", "20200102000000Z"]


@pytest.mark.parametrize("state", ["valid", "expired", "revoked"])
def test_only_a_current_certificate_is_accepted(swath, certificates, state):
    """The certificate has its host only as the common name, and the list is of version 1, as `openssl ca` makes them."""
    directory = shutil.copytree(certificates, swath.directory / "authority")
    for file, text in [("ca.conf", AUTHORITY), ("index.txt", ""), ("serial", "01")]:
        (directory / file).write_text(text)
    authority = ["ca", "-batch", "-config", "ca.conf"]
    commands = [
        ["req", "-new", "-key", "server.key", "-subj", "/CN=db.test", "-out", "server.csr"],
        [*authority, "-in", "server.csr", "-out", "server.crt", *(PAST if state == "expired" else [])],
        *([[*authority, "-revoke", "server.crt"]] if state == "revoked" else []),
        [*authority, "-gencrl", "-out", "root.crl"],
    ]
    for command in commands:
        subprocess.run(["openssl", *command], cwd=directory, check=True, capture_output=True)
    defaults = swath.directory / ".postgresql"
    defaults.mkdir()
    shutil.copy(directory / "ca.crt", defaults / "root.crt")
    shutil.copy(directory / "root.crl", defaults)
    with Postgres(directory) as server:
        for mode in ["require", "verify-ca", "verify-full"]:
            text = f"host=db.test hostaddr=127.0.0.1 port={server.port} dbname=postgres user=admin sslmode={mode}"
            result = swath.run(attach(text), WHO)[-1]
            assert rows(result) == [("admin", True)] if state == "valid" else state in error(result), mode
