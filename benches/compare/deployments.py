"""The engines of the suites that run under a memory limit, on S3 and on a cluster.

Each entry of `ENGINES` is a context manager that yields the engines to compare, swath first.
"""

import contextlib
import functools
import os
import tempfile
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

import bucket
import engines
import local_cluster
from delay_proxy import DelayProxy
from question import Question
from services import HOST

Tables = dict[str, str]

EXECUTORS = 2


class Deployed:
    """An engine whose temporary files are deleted after each run, even if it was killed."""

    def __init__(self, engine: Any) -> None:
        self.engine, self.name = engine, engine.name

    def run(self, question: Question, tables: Tables, mode: str) -> list[engines.Run]:
        with tempfile.TemporaryDirectory(prefix="swath-scratch-") as scratch:
            # Polars would otherwise keep downloaded files for its next process.
            self.engine.environment = {"TMPDIR": scratch, "POLARS_TEMP_DIR": scratch}
            try:
                return [self.measure(question, tables, mode, scratch)]
            finally:
                self.stop()

    def measure(self, question: Question, tables: Tables, mode: str, scratch: str) -> engines.Run:
        return self.engine.run(question, tables, mode)[0]

    def stop(self) -> None:
        self.engine.stop()


class Limited(Deployed):
    """Reports the peak resident memory of the whole process."""

    def measure(self, question: Question, tables: Tables, mode: str, scratch: str) -> engines.Run:
        run = super().measure(question, tables, mode, scratch)
        run.counters = {"peak RSS, MB": (run.idle + run.peak) / 1e6}
        return run


class Remote(Deployed):
    """Reads the tables from the bucket, and reports the traffic."""

    def __init__(self, engine: Any, proxy: DelayProxy) -> None:
        super().__init__(engine)
        self.proxy = proxy

    def measure(self, question: Question, tables: Tables, mode: str, scratch: str) -> engines.Run:
        urls = {name: bucket.url(engines.files(path)) for name, path in tables.items()}
        self.proxy.requests.value = self.proxy.bytes.value = 0
        run = super().measure(question, urls, mode, scratch)
        size = sum(map(os.path.getsize, engines.files_of(question.uses(tables))))
        run.counters = {
            "requests": self.proxy.requests.value,
            "MB fetched": self.proxy.bytes.value / 1e6,
            "% of file bytes": 100 * self.proxy.bytes.value / size,
        }
        return run


class Clustered(Deployed):
    """Starts a scheduler and executors for each run, so that none of them has cached anything."""

    def __init__(self, engine: engines.Swath, port: int, cores: int) -> None:
        super().__init__(engine)
        self.port, self.cores = port, cores

    def measure(self, question: Question, tables: Tables, mode: str, scratch: str) -> engines.Run:
        flags = [f"--cores={self.cores}", f"--work-dir={scratch}"]
        with local_cluster.start(self.engine.program, self.port, EXECUTORS, flags):
            run = super().measure(question, tables, mode, scratch)
        if "ran locally" in run.notes:
            raise RuntimeError(f"did not run on the cluster: {run.notes}")
        return run


@contextlib.contextmanager
def memory(arguments: Namespace, questions: list[Question], tables: Tables) -> Iterator[list[Any]]:
    def duckdb(question: Question, paths: Tables, threads: int | None, session: Any) -> Any:
        setup = [
            f"SET memory_limit = '{arguments.memory}'",
            f"SET temp_directory = '{os.environ['TMPDIR']}'",
            # DuckDB recommends this for data that is larger than memory.
            "SET preserve_insertion_order = false",
        ]
        return engines.duckdb(question, paths, threads, session, setup)

    builds = engines.builds(arguments, ["--memory", arguments.memory])
    peers = engines.peers(arguments, questions, {"duckdb": duckdb})
    yield [Limited(engine) for engine in builds + peers]


@contextlib.contextmanager
def s3(arguments: Namespace, questions: list[Question], tables: Tables) -> Iterator[list[Any]]:
    port = arguments.port
    answers = {
        "duckdb": functools.partial(engines.duckdb, setup=bucket.duckdb_setup(port)),
        "polars": functools.partial(engines.polars, storage_options=bucket.client_options(port)),
    }
    running = engines.builds(arguments) + engines.peers(arguments, questions, answers)
    paths = {path for question in questions for path in engines.files_of(question.uses(tables))}
    with bucket.serve(paths, port, arguments.delay / 1000) as proxy:
        yield [Remote(engine, proxy) for engine in running]


@contextlib.contextmanager
def cluster(arguments: Namespace, questions: list[Question], tables: Tables) -> Iterator[list[Any]]:
    cores = max((arguments.threads or len(os.sched_getaffinity(0))) // EXECUTORS, 1)
    builds = engines.builds(arguments, [f"--cluster=df://{HOST}:{arguments.port}"])
    running: list[Deployed] = [Clustered(build, arguments.port, cores) for build in builds]
    if "local" in arguments.peers:
        alone = engines.Swath("local", arguments.swath, cores * EXECUTORS, arguments.timeout)
        running.append(Deployed(alone))
    yield running


ENGINES = {"memory": memory, "s3": s3, "cluster": cluster}
