"""The job of docs/guide/run-a-daily-job.md, with its files and its table in Azurite."""

import base64
import os
import re
import socket
import subprocess
import time
from pathlib import Path

import pytest
from azure.storage.blob import ContainerClient

GUIDE = (Path(__file__).parents[2] / "docs/guide/run-a-daily-job.md").read_text()
ACCOUNT, KEY = "dummy", base64.b64encode(b"dummy").decode()


def file_of_guide(name):
    """A file that the guide writes, with its table in the store."""
    text = re.search(rf"cat > {re.escape(name)} <<'END'\n(.*?)^END$", GUIDE, re.DOTALL | re.MULTILINE)[1]
    return text.replace("'lake'", "'az://shop/lake'")


def wait_for(port, server):
    for _ in range(600):
        assert server.poll() is None, "Azurite has ended"
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.1)
    raise TimeoutError("Azurite does not listen")


@pytest.fixture
def connection_string(tmp_path):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    command = [os.path.abspath(os.environ["AZURITE_PROGRAM"]), "--blobHost", "127.0.0.1", "--blobPort", str(port)]
    command += ["--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck", "--silent"]
    server = subprocess.Popen(command, cwd=tmp_path, env=os.environ | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"})
    try:
        wait_for(port, server)
        yield f"AccountName={ACCOUNT};AccountKey={KEY};BlobEndpoint=http://127.0.0.1:{port}/{ACCOUNT}"
    finally:
        server.terminate()
        server.wait()


def test_the_daily_job(connection_string, tmp_path):
    container = ContainerClient.from_connection_string(connection_string, "shop")
    container.create_container()

    def swath(sql, *flags):
        command = [os.path.abspath(os.environ["SWATH_PROGRAM"]), "--catalog", "shop", "-csv", "--no-header"]
        environment = {"HOME": str(tmp_path), "AZURE_STORAGE_CONNECTION_STRING": connection_string}
        done = subprocess.run(
            [*command, *flags, "-f", "-"], input=sql, cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done

    def run_job():
        values = ["inbox=az://shop/raw/", "fixes=az://shop/fixes.csv", "gone=737", "report=az://shop/revenue.csv"]
        flags = [part for value in values for part in ("-P", value)]
        return swath(file_of_guide("daily.sql"), *flags)

    def report():
        return container.download_blob("revenue.csv").readall().decode().splitlines()[1:]

    container.upload_blob("raw/monday.csv", file_of_guide("raw/monday.csv"))
    container.upload_blob("fixes.csv", "id,amount\n2,25\n2,20\n")
    swath(file_of_guide("setup.sql"))
    run_job()
    assert report() == ["2024-03-04,2,30.00"]

    container.upload_blob("raw/tuesday.csv", "id,day,customer,amount\n4,2024-03-05,ann,40.50\n")
    for _ in range(2):
        run_job()
        assert report() == ["2024-03-04,2,30.00", "2024-03-05,1,40.50"]

    container.upload_blob("raw/wednesday.csv", "id,day,customer,amount\n5,2024-03-06,ann,50\n6,2024-03-06,bob,6,0\n")
    assert "set aside az://shop/raw/wednesday.csv (line 3" in run_job().stderr
    assert swath("SELECT sum(amount) FROM 'az://shop/lake'").stdout == "70.50\n"
    swath("COPY INTO 'az://shop/lake' FROM 'az://shop/raw/' (ON_ERROR 'reject')")
    assert swath("SELECT line FROM 'az://shop/lake_rejects/'").stdout == "3\n"

    version = swath("SELECT max(version) FROM history('az://shop/lake')").stdout.strip()
    swath(f"UPDATE 'az://shop/lake' SET amount = 0; RESTORE 'az://shop/lake' TO VERSION AS OF {version}")
    run_job()
    assert report() == ["2024-03-04,2,30.00", "2024-03-05,1,40.50", "2024-03-06,1,50.00"]
