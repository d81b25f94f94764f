#!/usr/bin/env python3
"""Follows "Use several machines" of docs/guide/run-a-cluster.md on three hosts, and cuts one off.

    sudo python3 benches/compare/cluster_hosts.py --swath target/release/swath

The hosts are network namespaces. Their bridge is in a fourth one, so the network of the machine
does not change and cannot be reached. The script needs `ip` of iproute2 and the permission to
create namespaces. Without them, it says that it is skipped and succeeds.
"""

import argparse
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from cluster_recovery import SMALL_TASKS, STATEMENTS, ShuffleFiles, client_command, find_scale, run_locally, watch, write_source
from services import service

# Host N has the address 10.0.0.N. The first runs the scheduler and the client.
SCHEDULER_HOST = 1
EXECUTOR_HOSTS = [2, 3]
CUT_HOST = 3
SCHEDULER = "10.0.0.1:50050"
CLUSTER_FLAG = f"--cluster=df://{SCHEDULER}"
WAIT_SECONDS_MAX = 180
RETURN_SECONDS_MAX = 60
UNHEALTHY_EXIT_CODE = 3


def ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True, text=True)


def require(holds: bool, found: object) -> None:
    if not holds:
        raise RuntimeError(f"the next step failed: {found}")


class Network(contextlib.ExitStack):
    """Hosts on a bridge. Deleting the namespaces at the end of the context deletes their links too."""

    def __init__(self) -> None:
        super().__init__()
        self.switch = self.namespace("switch")

    @staticmethod
    def namespace(host: int | str) -> str:
        return f"swath-{os.getpid()}-{host}"

    def add_namespace(self, name: str) -> None:
        ip("netns", "add", name)
        self.callback(ip, "netns", "delete", name)

    def create(self) -> None:
        self.add_namespace(self.switch)
        ip("-n", self.switch, "link", "add", "name", "bridge0", "up", "type", "bridge")
        for host in [SCHEDULER_HOST, *EXECUTOR_HOSTS]:
            name = self.namespace(host)
            self.add_namespace(name)
            ip("-n", self.switch, "link", "add", "name", f"port{host}", "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("-n", self.switch, "link", "set", "dev", f"port{host}", "up")
            ip("-n", name, "address", "add", f"10.0.0.{host}/24", "dev", "eth0")
            ip("-n", name, "link", "set", "dev", "eth0", "up")
            ip("-n", name, "link", "set", "dev", "lo", "up")
            self.connect(host)

    def connect(self, host: int) -> None:
        ip("-n", self.switch, "link", "set", "dev", f"port{host}", "master", "bridge0")

    def cut_off(self, host: int) -> None:
        """Its link stays up, so packets are lost without an error at either end."""
        ip("-n", self.switch, "link", "set", "dev", f"port{host}", "nomaster")

    def command(self, host: int, command: list[str]) -> list[str]:
        return ["ip", "netns", "exec", self.namespace(host), *command]


class Trial(contextlib.ExitStack):
    """The steps, in a directory that all hosts share. Its processes end when the context does."""

    def __init__(self, program: str, network: Network, root: pathlib.Path) -> None:
        super().__init__()
        self.program = program
        self.scale = find_scale(program)
        self.network = network
        self.root = root
        self.data = root / "data"
        self.raw = self.data / "raw"
        self.tables = self.data / "tables"
        self.key = root / "cluster.key"
        self.work_dirs = [root / f"work{host}" for host in EXECUTOR_HOSTS]

    def with_key(self, host: int, command: list[str]) -> list[str]:
        return self.network.command(host, ["env", f"SWATH_CLUSTER_KEY={self.key}", *command])

    def start_scheduler(self) -> None:
        command = [self.program, "scheduler", "--listen", SCHEDULER]
        self.enter_context(service(self.with_key(SCHEDULER_HOST, command), f"scheduler df://{SCHEDULER}"))

    def start_executor(self, host: int) -> None:
        command = [self.program, "executor", "--scheduler", SCHEDULER, "--listen", f"10.0.0.{host}"]
        command += ["--allow-dir", str(self.data), "--allow-write", str(self.tables)]
        command += ["--cores", "2", "--work-dir", str(self.root / f"work{host}")]
        self.enter_context(service(self.with_key(host, command), f"executor 10.0.0.{host}:"))

    def start_client(self, sql: str) -> subprocess.Popen[bytes]:
        """The result must fit into a pipe."""
        command = client_command(self.program, f"{SMALL_TASKS}; {sql}", CLUSTER_FLAG, f"--timeout={WAIT_SECONDS_MAX}s")
        client = subprocess.Popen(
            self.with_key(SCHEDULER_HOST, command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        self.enter_context(client)
        self.callback(client.kill)
        return client

    def status(self) -> tuple[int, list[str]]:
        """The exit code of `cluster status`, and the hosts of the executors that answer."""
        done = run(self.with_key(SCHEDULER_HOST, [self.program, "cluster", "status", "--json", CLUSTER_FLAG]))
        require(bool(done.stdout), done.stderr)
        executors = json.loads(done.stdout)["executors"]
        return done.returncode, [executor["address"].split(":")[0] for executor in executors if executor["process"]]

    def wait_for_executors(self, hosts: list[int]) -> None:
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while (status := self.status()) != (0, [f"10.0.0.{host}" for host in hosts]):
            require(time.monotonic() < deadline, status)
            time.sleep(1)

    def sql(self, statement: str, table: str) -> str:
        return STATEMENTS[statement].format(source=self.raw, target=self.tables / table, scale=self.scale)

    def check_result(self, client: subprocess.Popen[bytes], statement: str, table: str) -> None:
        rows, notes = (text.decode() for text in client.communicate(timeout=WAIT_SECONDS_MAX))
        require(client.returncode == 0 and "instead of" not in notes, notes)
        print(notes, end="")
        require(rows == run_locally(self.program, self.sql(statement, f"{table}-local")), rows)
        if statement == "write":
            found, expected = (f"FROM '{self.tables / name}' ORDER BY ALL" for name in [table, f"{table}-local"])
            require(run_locally(self.program, found) == run_locally(self.program, expected), f"other rows in {table}")

    def run_statement(self, statement: str, table: str = "") -> list[int]:
        """The statement must give the local result. Returns the hosts on which it ran."""
        seen = ShuffleFiles(self.work_dirs)
        client = self.start_client(self.sql(statement, table))
        watch(seen, client)
        self.check_result(client, statement, table)
        return sorted({EXECUTOR_HOSTS[file.executor] for file in seen.files})

    def check_statement(self, statement: str, hosts: list[int], table: str = "") -> None:
        used = self.run_statement(statement, table)
        require(used == hosts, f"the statement ran on the hosts {used}")

    def wait_until_used(self, hosts: list[int]) -> None:
        """An executor that was cut off is listed some seconds before it takes tasks again."""
        deadline = time.monotonic() + RETURN_SECONDS_MAX
        while (used := self.run_statement("window")) != hosts:
            require(time.monotonic() < deadline, f"the statements ran on the hosts {used}")

    def check_cut(self, statement: str, table: str = "") -> None:
        """Cuts off a host that has rows of the first stage, once the second has begun."""
        seen = ShuffleFiles(self.work_dirs)
        client = self.start_client(self.sql(statement, table))
        while seen.later_file_count() == 0 and client.poll() is None:
            time.sleep(0.01)
            seen.update()
        self.network.cut_off(CUT_HOST)
        require(client.poll() is None, "the statement ended before the cut")
        require(any(EXECUTOR_HOSTS[file.executor] == CUT_HOST for file in seen.files), "the host had no rows")
        status = self.status()
        require(status == (UNHEALTHY_EXIT_CODE, ["10.0.0.2"]), status)
        self.check_result(client, statement, table)

    def steps(self) -> Iterator[str]:
        """Yields the description of each step after it has succeeded."""
        self.tables.mkdir(parents=True)
        write_source(self.program, self.raw)
        subprocess.run([self.program, "cluster", "key", self.key], check=True, capture_output=True)
        self.start_scheduler()
        self.start_executor(2)
        self.check_statement("aggregates", [2])
        yield "a statement runs on the executor of another host"

        self.start_executor(3)
        self.check_statement("join", EXECUTOR_HOSTS)
        yield "the next statement uses an executor that was added"

        self.wait_for_executors(EXECUTOR_HOSTS)
        yield "`cluster status` lists both executors"

        plan = run(self.with_key(SCHEDULER_HOST, [self.program, CLUSTER_FLAG, f"EXPLAIN STAGES {self.sql('write', 'first')}"]))
        require("Write:" in plan.stdout and "on the client" not in plan.stdout, plan)
        self.check_statement("write", EXECUTOR_HOSTS, "first")
        yield "the executors write a table below --allow-write"

        outside = self.root / "outside"
        write_source(self.program, outside)
        command = client_command(self.program, f"SELECT max(token || origin) FROM '{outside}'", CLUSTER_FLAG)
        done = run(self.with_key(SCHEDULER_HOST, command))
        require(done.returncode != 0 and "is outside" in done.stderr, done)
        yield "the executors do not read outside --allow-dir"

        command = client_command(self.program, self.sql("aggregates", ""), CLUSTER_FLAG)
        done = run(self.network.command(SCHEDULER_HOST, ["env", "-u", "SWATH_CLUSTER_KEY", *command]))
        require(done.returncode != 0 and "--cluster-key" in done.stderr, done)
        yield "a client without the key is rejected"

        for statement in ["aggregates", "write"]:
            self.check_cut(statement, "cut")
            yield f"a host is cut off during a statement ({statement}): the status fails, and the result is right"

            self.wait_for_executors([2])
            self.check_statement("sort", [2])
            yield "the cluster works without that host"

            self.network.connect(CUT_HOST)
            self.wait_for_executors(EXECUTOR_HOSTS)
            self.wait_until_used(EXECUTOR_HOSTS)
            yield "the host comes back, and statements use it again"

        table = self.tables / "cut"
        logged = int(run_locally(self.program, f"SELECT count(DISTINCT filename) FROM '{table}'"))
        stored = sorted(table.glob("*/*.parquet"))
        require(len(stored) == logged, f"the log has {logged} of the files {stored}")
        yield "the disturbed write has left no data file that its log lacks"


def run(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swath", default="target/release/swath")
    arguments = parser.parse_args()
    # Namespaces outlive a process that ends without leaving its contexts.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with Network() as network, tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
        try:
            network.create()
        except FileNotFoundError:
            print("skipped: the program `ip` of iproute2 is not installed")
            return
        except subprocess.CalledProcessError as error:
            print(f"skipped: cannot create network namespaces: `{' '.join(error.cmd)}`: {error.stderr.strip()}")
            return
        with Trial(arguments.swath, network, pathlib.Path(scratch)) as trial:
            started = time.monotonic()
            for step in trial.steps():
                print(f"ok after {time.monotonic() - started:3.0f} s: {step}", flush=True)
    print("all steps passed")


if __name__ == "__main__":
    main()
