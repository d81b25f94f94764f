"""Fails or kills a COMMIT at each of its storage calls in turn, for each pair of kinds of table.

The transaction moves rows from one table to the other. At the chosen call, a second writer adds a
row to one of them. No row may be lost, and the move must be all or nothing, whichever table is opened
first. Needs Linux and a C compiler.
"""

import argparse
import collections
import contextlib
import errno
import itertools
import pathlib
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time

from ..differential import object_store
from .writers import HANG_SECONDS, require

KINDS = ["catalog", "directory", "delta", "s3"]
# An `error` fails one call, and an `outage` all later ones too. A `pause` only lets the second writer run.
FAULTS = ["kill", "error", "outage", "pause"]
MOVED, KEPT, ADDED = {1, 2, 3}, {"source": 10, "target": 20}, 30


class Pair:
    """A source and a target, which each trial gets a copy of."""

    def __init__(self, program, directory, endpoint, source, target):
        self.program, self.directory, self.kinds = program, directory, {"source": source, "target": target}
        self.work, self.template = directory / "work", directory / f"{source}-{target}"
        self.environment = {
            "HOME": str(self.work),
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": endpoint,
        }
        shutil.rmtree(self.work, ignore_errors=True)
        (self.work / "bucket").mkdir(parents=True)
        for role, kind in self.kinds.items():
            rows = f"SELECT id, id % 2 AS part FROM unnest({[KEPT[role], *(MOVED if role == 'source' else [])]}) t(id)"
            options = f"FORMAT {'parquet' if kind == 'directory' else 'delta'}, PARTITION_BY (part)"
            copy = f"COPY ({rows}) TO {self.table(role)} ({options})"
            self.query(f"CREATE TABLE {role} AS {rows}" if kind == "catalog" else copy, role)
        # With a key, both changes could conflict, which is refused for two tables in a store.
        rule = "CONSTRAINT positive CHECK (id > 0)" if source == target == "s3" else "PRIMARY KEY (id)"
        started = time.monotonic()
        self.query(f"ALTER TABLE {self.table('target')} ADD {rule}", "target")
        self.write_seconds = time.monotonic() - started
        self.work.rename(self.template)

    def table(self, role):
        return {"catalog": role, "s3": f"'s3://bucket/{role}/'"}.get(self.kinds[role], f"'{role}/'")

    def start(self, sql, roles, environment=(), **options):
        """The process knows of the catalog only if it uses a table there."""
        catalog = ["--catalog", "catalog"] * any(self.kinds[role] == "catalog" for role in roles)
        command = [self.program, "--format", "csv", "--no-header", *catalog, sql]
        options |= {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen(command, cwd=self.work, env=self.environment | dict(environment), **options)

    def query(self, sql, role):
        return finish(self.start(sql, [role]))


def finish(process):
    output, errors = process.communicate(timeout=HANG_SECONDS)
    require(not process.returncode, f"{process.args[-1]}: {errors}")
    return output.split()


class Trial:
    # The trial whose requests the store counts.
    current = None

    def __init__(self, pair, fault, position, chance):
        self.pair, self.fault, self.position, self.chance = pair, fault, position, chance
        self.calls, self.lock, self.second = [], threading.Lock(), None
        self.second_role = chance.choice(list(KEPT))
        # Otherwise a reader is the first to find what the fault has left.
        self.is_concurrent = fault == "pause" or chance.random() < 0.5

    def start_second_writer(self):
        sql = f"INSERT INTO {self.pair.table(self.second_role)} VALUES ({ADDED}, 0)"
        return self.pair.start(sql, [self.second_role])

    def must_fail(self, call):
        with self.lock:
            self.calls.append(call)
            if len(self.calls) != self.position:
                return self.fault == "outage" and len(self.calls) > self.position
            if self.is_concurrent:
                self.second = self.start_second_writer()
                # It may have to wait for a lock.
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self.second.wait(2 * self.pair.write_seconds)
            if self.fault == "kill":
                self.mover.kill()
            return self.fault != "pause"

    def move(self):
        source, target = map(self.pair.table, KEPT)
        rows = f"{source} WHERE id <> {KEPT['source']}"
        self.execute(f"BEGIN; INSERT INTO {target} FROM {rows}; DELETE FROM {rows}; SELECT 'committing'; COMMIT")

    def execute(self, sql):
        """Its storage calls count from the moment at which it prints `committing`."""
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        environment = {
            "LD_PRELOAD": str(self.pair.directory / "storage_calls.so"),
            "FAULT_SOCKET": str(theirs.fileno()),
            "AWS_ACCESS_KEY_ID": "mover",
        }
        with theirs:
            self.mover = self.pair.start(sql, KEPT, environment, pass_fds=[theirs.fileno()])
        ours.settimeout(HANG_SECONDS)
        with ours, contextlib.suppress(ConnectionError):
            while call := ours.recv(512):
                ours.send(bytes([errno.ENOSPC * self.must_fail(call.decode())]))
        _, self.errors = self.mover.communicate()

    def check_rows(self, added):
        roles = self.chance.sample(list(KEPT), 2)
        rows = {role: list(map(int, self.pair.query(f"SELECT id FROM {self.pair.table(role)}", role))) for role in roles}
        counts = collections.Counter(rows["source"] + rows["target"])
        require(set(counts) == {*MOVED, *KEPT.values(), *added}, f"rows were lost: {rows}")
        require(all(len(MOVED & set(ids)) in (0, len(MOVED)) for ids in rows.values()), f"a part was moved: {rows}")
        require(max(counts.values()) == 1, f"rows were doubled: {rows}")
        places = [role for role in KEPT if MOVED <= set(rows[role])]
        require(self.mover.returncode or places == ["target"], f"a confirmed commit is missing: {rows}")
        if "s3" not in self.pair.kinds.values() and self.fault == "error" and "unknown whether" not in self.errors:
            require(not self.mover.returncode or places == ["source"], f"a commit was reported as failed: {rows}")
        return "committed" if places == ["target"] else "undone"

    def run(self):
        shutil.rmtree(self.pair.work, ignore_errors=True)
        shutil.copytree(self.pair.template, self.pair.work)
        Trial.current = self
        self.move()
        require("panic" not in self.errors, "a panic")
        seen = None if self.second else self.check_rows([])
        finish(self.second or self.start_second_writer())
        outcome = self.check_rows([ADDED])
        require(seen in (None, outcome), f"the move was {seen}, and then {outcome}")
        return outcome


def refuses(request):
    is_counted = request.command not in ("GET", "HEAD") and "Credential=mover/" in request.headers.get("Authorization", "")
    return is_counted and Trial.current.must_fail(f"{request.command} {request.path}")


def check_pair(pair, arguments):
    """Returns the number of failures."""
    name = "-".join(pair.kinds.values())
    plain = Trial(pair, None, 0, random.Random(0))
    require(plain.run() == "committed" and plain.calls, f"{name}: {plain.errors}")
    cases = list(itertools.product(arguments.faults, range(1, len(plain.calls) + 1)))
    cases = random.Random(f"{arguments.seed}{name}").sample(cases, min(arguments.trials, len(cases)))
    outcomes = collections.Counter()
    for fault, position in sorted(cases):
        trial = Trial(pair, fault, position, random.Random(f"{arguments.seed}{fault}{position}"))
        try:
            outcomes[trial.run()] += 1
        except RuntimeError as error:
            outcomes["FAILED"] += 1
            print(f"{name}, {fault} at call {position} {trial.calls[position - 1 : position]}: {error}\n{trial.errors}")
    print(f"{name}: {len(plain.calls)} calls;", ", ".join(f"{count} {it}" for it, count in sorted(outcomes.items())), flush=True)
    return outcomes["FAILED"]


def main():
    pairs = list(map("-".join, itertools.product(KINDS, repeat=2)))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    parser.add_argument("--trials", type=int, default=sys.maxsize, help="at most this many for each pair")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--only", nargs="+", choices=pairs, default=pairs, metavar="SOURCE-TARGET")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        directory, source = pathlib.Path(name), pathlib.Path(__file__).with_name("storage_calls.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", directory / "storage_calls.so", source, "-ldl"], check=True)
        with object_store.serve(directory / "work", 0, refuses) as endpoint:
            chosen = (Pair(arguments.swath.resolve(), directory, endpoint, *it.split("-")) for it in arguments.only)
            sys.exit(sum(check_pair(pair, arguments) for pair in chosen) > 0)


if __name__ == "__main__":
    main()
