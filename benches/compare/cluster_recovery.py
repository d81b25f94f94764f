#!/usr/bin/env python3
"""Kills or pauses one of four executors after the first stage of a statement on Parquet files.

    python3 benches/compare/cluster_recovery.py --swath target/release/swath --runs 30

Every result must equal that of a local run, and nine of ten runs must keep the finished work of
the other executors. A run keeps it if the statement stays one job, and no file that the others had
scanned in the first stage is scanned again. Work that later stages repeat is shown, but not judged.

Each source file has its name in the column `origin`, which every statement carries through its
first shuffle. Shuffle files are not compressed on loopback, so they show which files a task scanned.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from services import HOST, isolate_cluster_key, service

EXECUTOR_COUNT = 4
FILE_COUNT = 16
ROWS_PER_FILE = 300
KEPT_SHARE_MIN = 0.9
STATEMENT_SECONDS_MAX = 240
# The least CPU time for the costly expression of a last stage.
STAGE_SECONDS_MIN = 0.15
# A run is repeated if no task is left after its fault, or if the others have no work to keep.
ATTEMPTS_MAX = 5
# The scheduler gives up on an executor after 12 seconds.
PAUSE_SECONDS = {"short pause": 1.0, "long pause": 16.0}
STOP_SIGNALS = {"kill": signal.SIGKILL, "terminate": signal.SIGTERM}
FAULTS = ["kill", "long pause", "terminate", "kill", "short pause"]
# Gives each core several tasks of a stage instead of one.
SMALL_TASKS = "SET swath.threshold_divisor = 8192"


def costly(text: str, times: int = 1) -> str:
    """An expression that makes its stage last long enough to be disturbed."""
    return f"levenshtein(repeat({text}, {times} * {{scale}}), repeat(reverse({text}), {times} * {{scale}}))"


GROUPS = "SELECT shop, origin, sum(amount) AS amount, min(token) AS token FROM '{source}' GROUP BY ALL"
SHOPS = f"""SELECT shop, sum(amount) AS amount, sum({costly("token")}) AS distance, min(token) AS token,
    max(origin) AS origin FROM ({GROUPS}) GROUP BY shop"""
STATEMENTS = {
    "aggregates": f"""SELECT shop % 7 AS k, sum(amount), sum(distance), sum({costly("token", 3)}), max(origin)
        FROM ({SHOPS}) GROUP BY k ORDER BY k""",
    # A full join is never broadcast.
    "join": f"""SELECT shop % 7 AS k, sum(n), sum(distance), sum({costly("token", 3)}), max(origin)
        FROM (SELECT a.shop, count(*) AS n, sum({costly("b.token")}) AS distance, min(b.token) AS token,
                max(a.origin || b.origin) AS origin
            FROM '{{source}}' a FULL JOIN '{{source}}' b ON a.id = b.next_id GROUP BY a.shop)
        GROUP BY k ORDER BY k""",
    "window": f"""SELECT origin, count(*), sum(place * total), sum({costly("previous")})
        FROM (SELECT origin, place, lag(token) OVER (PARTITION BY amount ORDER BY id) AS previous,
                sum(place) OVER (PARTITION BY amount ORDER BY id) AS total
            FROM (SELECT *, rank() OVER (PARTITION BY shop ORDER BY token) AS place FROM '{{source}}'))
        GROUP BY origin ORDER BY origin""",
    "sort": f"SELECT *, {costly('token', 3)} AS rank FROM ({SHOPS}) ORDER BY rank, amount, shop",
    "write": f"""COPY (SELECT *, shop % 5 AS part, {costly("token", 3)} AS rank FROM ({SHOPS}))
        TO '{{target}}' (FORMAT delta, PARTITION_BY (part))""",
    # A task that runs again sends its rows to other partitions than before.
    "random key": f"""SELECT sum(n), sum(amount), max(origin), min({costly("token", 3)}) >= 0
        FROM (SELECT k, sum(n) AS n, sum(amount) AS amount, min(token) AS token, max(origin) AS origin
            FROM (SELECT floor(random() * 1000) AS k, origin, count(*) AS n, sum(amount) AS amount, min(token) AS token
                FROM '{{source}}' GROUP BY k, origin)
            GROUP BY k)""",
}


def write_source(program: str, directory: pathlib.Path) -> None:
    directory.mkdir()
    copies = (
        f"""COPY (SELECT i AS id, i + 1 AS next_id, i * 7919 % 997 AS shop, i % 101 AS amount,
                md5(i::VARCHAR) AS token, 'origin-{number:02}' AS origin
            FROM range({number * ROWS_PER_FILE}, {(number + 1) * ROWS_PER_FILE}) r(i))
        TO '{directory}/{number}.parquet'"""
        for number in range(FILE_COUNT)
    )
    run_locally(program, ";".join(copies))


def find_scale(program: str) -> int:
    """The length of costly expressions at which this build of the program is slow enough."""

    def cpu_seconds(scale: int) -> float:
        before = os.times().children_user
        run_locally(program, f"SELECT max({costly('md5(i::VARCHAR)', 3)}) FROM range(1000) r(i)".format(scale=scale))
        return os.times().children_user - before

    startup_seconds = cpu_seconds(0)
    scale = 1
    while cpu_seconds(scale) - startup_seconds < STAGE_SECONDS_MIN:
        scale += 1
    return scale


def client_command(program: str, sql: str, *flags: str) -> list[str]:
    return [program, "--format=csv", "--no-header", "--no-cache", *flags, sql]


def run_locally(program: str, sql: str) -> str:
    command = client_command(program, sql)
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True).stdout


@dataclass(frozen=True)
class ShuffleFile:
    path: pathlib.Path
    executor: int
    job: str
    stage: int


class ShuffleFiles:
    """Remembers the files that appear in the work directories, because they go when their job ends."""

    def __init__(self, work_dirs: Sequence[pathlib.Path]) -> None:
        self.work_dirs = work_dirs
        self.files: set[ShuffleFile] = set()
        # For each file of the first stage, the source files whose rows it has.
        self.origins: dict[ShuffleFile, set[bytes]] = {}
        self.sizes: dict[ShuffleFile, int] = {}
        self.earlier_jobs = {file.job for file in self.find()}

    def find(self) -> Iterator[ShuffleFile]:
        for executor, directory in enumerate(self.work_dirs):
            with contextlib.suppress(FileNotFoundError):
                for path in directory.glob("*/*/*/*/*.arrow"):
                    yield ShuffleFile(path, executor, job=path.parts[-4], stage=int(path.parts[-3]))

    def update(self) -> None:
        found = [file for file in self.find() if file.job not in self.earlier_jobs]
        file_counts = collections.Counter(file.job for file in found)
        # The footers of the source files may be read first, by a job with a single task.
        for file in (file for file in found if file_counts[file.job] > 1):
            self.files.add(file)
            with contextlib.suppress(FileNotFoundError):
                if file.stage == 1 and (size := file.path.stat().st_size) != self.sizes.get(file):
                    self.origins[file] = set(re.findall(rb"origin-\d\d", file.path.read_bytes()))
                    self.sizes[file] = size

    def origins_of(self, files: set[ShuffleFile]) -> set[bytes]:
        return {origin for file in files for origin in self.origins.get(file, ())}

    def later_file_count(self) -> int:
        return sum(file.stage > 1 for file in self.files)

    def job_count(self) -> int:
        return len({file.job for file in self.files})


@dataclass
class Case:
    seed: int
    statement: str
    fault: str
    cores: int
    has_small_tasks: bool

    @staticmethod
    def from_seed(seed: int, statements: Sequence[str], faults: Sequence[str]) -> "Case":
        """With the default lists, 120 consecutive seeds give every combination."""
        cycle, position = divmod(seed, len(statements))
        return Case(seed, statements[position], faults[seed % len(faults)], cores=1 + cycle % 2, has_small_tasks=cycle % 4 > 1)

    def __str__(self) -> str:
        tasks = ", small tasks" if self.has_small_tasks else ""
        return f"seed {self.seed}: {self.statement}, {self.fault}, --cores {self.cores}{tasks}"


@dataclass
class Outcome:
    verdict: str
    detail: str = ""


class Run(contextlib.ExitStack):
    """A cluster with its logs and work directories. Its processes end when the context does."""

    def __init__(self, arguments: argparse.Namespace, case: Case, directory: pathlib.Path, scale: int) -> None:
        super().__init__()
        self.program = arguments.swath
        self.log_flags = [f"--log={arguments.log}"] if arguments.log else []
        self.port = arguments.port + (case.seed - arguments.seed) * (EXECUTOR_COUNT + 1)
        self.case = case
        self.directory = directory
        self.source = directory.parent / "source"
        self.scale = scale
        self.work_dirs = [directory / f"work{number}" for number in range(EXECUTOR_COUNT)]
        self.executors: list[subprocess.Popen[bytes]] = []

    def start_cluster(self) -> None:
        self.directory.mkdir()
        address = f"{HOST}:{self.port}"
        isolate_cluster_key()
        command = [self.program, "scheduler", f"--listen={address}", *self.log_flags]
        self.enter_context(service(command, "scheduler df://", self.directory / "scheduler.log"))
        for number, work_dir in enumerate(self.work_dirs):
            command = [self.program, "executor", f"--scheduler={address}", f"--port={self.port + 1 + number}"]
            command += [f"--cores={self.case.cores}", f"--work-dir={work_dir}", f"--allow-write={self.directory}"]
            log = self.directory / f"executor{number}.log"
            self.executors.append(self.enter_context(service(command + self.log_flags, f"executor {HOST}:", log)))

    def sql(self, name: str) -> str:
        return STATEMENTS[self.case.statement].format(source=self.source, target=self.directory / name, scale=self.scale)

    def start_client(self, name: str) -> subprocess.Popen[bytes]:
        flags = [f"--cluster=df://{HOST}:{self.port}", f"--timeout={STATEMENT_SECONDS_MAX}s"]
        sql = f"{SMALL_TASKS}; {self.sql(name)}" if self.case.has_small_tasks else self.sql(name)
        command = client_command(self.program, sql, *flags)
        with open(self.directory / f"{name}.csv", "wb") as rows, open(self.directory / f"{name}.log", "wb") as notes:
            client = self.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=rows, stderr=notes))
        self.callback(client.kill)
        return client

    def written_rows(self, name: str) -> str:
        table = self.directory / name
        return run_locally(self.program, f"FROM '{table}' ORDER BY ALL") if table.exists() else ""

    def find_error(self, client: subprocess.Popen[bytes], name: str, expected: str) -> Outcome | None:
        notes = (self.directory / f"{name}.log").read_text()
        if client.returncode != 0 or "instead of" in notes:
            return Outcome("failed", f"{name}: {notes.strip()}")
        if (self.directory / f"{name}.csv").read_text() + self.written_rows(name) != expected:
            return Outcome("wrong", name)
        return None

    def disturb(self, chance: random.Random) -> Outcome | None:
        """Runs the statement without the fault and with it. Returns `None` if that proved nothing."""
        expected = run_locally(self.program, self.sql("local")) + self.written_rows("local")
        usual = ShuffleFiles(self.work_dirs)
        client = self.start_client("undisturbed")
        watch(usual, client)
        if error := self.find_error(client, "undisturbed", expected):
            return error
        if len(usual.origins_of(usual.files)) != FILE_COUNT:
            return Outcome("failed", "the files of the first stage do not show what was scanned")

        # Progress selects the moment, because time depends on the load of the machine.
        moment = int(chance.uniform(0, 0.8) * usual.later_file_count())
        seen = ShuffleFiles(self.work_dirs)
        client = self.start_client("disturbed")
        while client.poll() is None and (len(seen.origins_of(seen.files)) < FILE_COUNT or seen.later_file_count() < moment):
            time.sleep(0.02)
            seen.update()
        time.sleep(chance.uniform(0, 0.03))
        seen.update()
        before = set(seen.files)
        if client.poll() is not None:
            return self.find_error(client, "disturbed", expected)
        victim = chance.choice(sorted({file.executor for file in seen.origins}))
        started = time.monotonic()
        self.executors[victim].send_signal(STOP_SIGNALS.get(self.case.fault, signal.SIGSTOP))
        if self.case.fault in PAUSE_SECONDS:
            watch(seen, client, PAUSE_SECONDS[self.case.fault])
            self.executors[victim].send_signal(signal.SIGCONT)
        watch(seen, client)

        stage = max(file.stage for file in before)
        detail = f"executor {victim} at stage {stage}, ended {time.monotonic() - started:.0f} s later"
        if error := self.find_error(client, "disturbed", expected):
            return Outcome(error.verdict, f"{detail}, {error.detail}")
        notes = (self.directory / "disturbed.log").read_text()
        if "started again" in notes or seen.job_count() > 1:
            return Outcome("restarted", f"{detail}, {notes.strip()}")
        of_others = seen.origins_of({file for file in before if file.executor != victim})
        if seen.files == before or not of_others:
            return None
        scanned_again = seen.origins_of(seen.files - before)
        detail += f", {len(scanned_again)} of {FILE_COUNT} files scanned again"
        detail += f", {seen.later_file_count()} files in later stages for the usual {usual.later_file_count()}"
        return Outcome("repeated work" if scanned_again & of_others else "kept", detail)


def watch(seen: ShuffleFiles, client: subprocess.Popen[bytes], seconds: float = STATEMENT_SECONDS_MAX + 30) -> None:
    """Records shuffle files until the client ends or the time is up."""
    deadline = time.monotonic() + seconds
    while client.poll() is None and time.monotonic() < deadline:
        seen.update()
        time.sleep(0.05)


def run_case(arguments: argparse.Namespace, case: Case, root: pathlib.Path, scale: int) -> str:
    chance = random.Random(case.seed)
    outcome = None
    for attempt in range(ATTEMPTS_MAX):
        directory = root / f"{case.seed}-{attempt}"
        with Run(arguments, case, directory, scale) as run:
            run.start_cluster()
            outcome = run.disturb(chance)
        if outcome:
            break
    outcome = outcome or Outcome("missed", "no attempt had work both before and after the fault")
    if arguments.keep and outcome.verdict != "kept":
        shutil.copytree(directory, arguments.keep / directory.name, dirs_exist_ok=True)
    print(f"{case}: {outcome.verdict} ({outcome.detail})", flush=True)
    return outcome.verdict


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--swath", default="target/release/swath")
    parser.add_argument("--runs", type=int, default=30)
    parser.add_argument("--seed", type=int, default=0, help="of the first run")
    parser.add_argument("--statement", action="append", choices=STATEMENTS, help="run only this one; can be repeated")
    parser.add_argument("--fault", action="append", choices=sorted(set(FAULTS)), help="use only this one; can be repeated")
    parser.add_argument("--clusters", type=int, default=4, help="concurrent runs, which mostly wait")
    parser.add_argument("--port", type=int, default=21200, help="first port; each run takes five")
    parser.add_argument("--log", help="log level of the scheduler and the executors")
    parser.add_argument("--keep", type=pathlib.Path, help="directory for the logs of runs that do not keep the work")
    arguments = parser.parse_args()
    seeds = range(arguments.seed, arguments.seed + arguments.runs)
    cases = [Case.from_seed(seed, arguments.statement or list(STATEMENTS), arguments.fault or FAULTS) for seed in seeds]
    with (
        tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch,
        concurrent.futures.ThreadPoolExecutor(arguments.clusters) as pool,
    ):
        root = pathlib.Path(scratch)
        write_source(arguments.swath, root / "source")
        scale = find_scale(arguments.swath)
        counts = collections.Counter(pool.map(lambda case: run_case(arguments, case, root, scale), cases))
    right_count = counts["kept"] + counts["restarted"] + counts["repeated work"]
    print(", ".join(f"{verdict}: {count}" for verdict, count in sorted(counts.items())))
    print(f"{right_count} of {len(cases)} results are right, and {counts['kept']} runs kept the work of the others")
    sys.exit(right_count < len(cases) or counts["kept"] / len(cases) < KEPT_SHARE_MIN)


if __name__ == "__main__":
    main()
