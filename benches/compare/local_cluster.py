"""A scheduler and executors on loopback, and what statements cost on them."""

import contextlib
import csv
import io
import os
import pathlib
import re
import resource
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import engines
from services import HOST, isolate_cluster_key, service


@dataclass
class Cost:
    seconds: float
    client_cpu: float
    # Of the scheduler and the executors together.
    cluster_cpu: float
    client_bytes: int
    rows: list[list[str]]

    @property
    def cpu(self) -> float:
        return self.client_cpu + self.cluster_cpu


class Cluster(contextlib.ExitStack):
    """Its processes end when the context does."""

    def __init__(self, program: str, port: int, executor_flags: Sequence[str]) -> None:
        super().__init__()
        self.program, self.address, self.executor_flags = program, f"{HOST}:{port}", executor_flags
        self.executors: list[subprocess.Popen[bytes]] = []
        isolate_cluster_key()
        command = [program, "scheduler", f"--listen={self.address}"]
        self.scheduler = self.enter_context(service(command, f"scheduler df://{self.address}"))

    def add_executor(self) -> None:
        command = [self.program, "executor", f"--scheduler={self.address}", *self.executor_flags]
        self.executors.append(self.enter_context(service(command, f"executor {HOST}:")))

    def cpu_seconds(self) -> float:
        texts = (pathlib.Path(f"/proc/{child.pid}/stat").read_text() for child in [self.scheduler, *self.executors])
        ticks = sum(int(field) for text in texts for field in text.rsplit(") ", 1)[1].split()[11:13])
        return ticks / os.sysconf("SC_CLK_TCK")

    def measure(self, sql: str, address: str | None = None) -> Cost:
        before = self.cpu_seconds()
        cost = measure(self.program, sql, [f"--cluster=df://{address or self.address}"])
        cost.cluster_cpu = self.cpu_seconds() - before
        return cost


@contextlib.contextmanager
def start(program: str, port: int, executor_count: int, executor_flags: Sequence[str]) -> Iterator[Cluster]:
    with Cluster(program, port, executor_flags) as cluster:
        for _ in range(executor_count):
            cluster.add_executor()
        yield cluster


def measure(program: str, sql: str, flags: Sequence[str] = ()) -> Cost:
    """Runs a statement in a new process. CPU time includes the start of that process."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    _, out, notes, peak = engines.process([program, "--format=csv", "--no-cache", "--timer", *flags, sql])
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if "instead of" in notes:
        raise RuntimeError(f"did not run on the cluster: {notes}")
    seconds = sum(map(float, re.findall(r"Time: ([0-9.]+) s", notes)))
    cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Cost(seconds, cpu, 0, peak, list(csv.reader(io.StringIO(out)))[1:])
