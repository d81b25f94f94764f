"""The move of faults.py where recovery meets more than a fault: another program, a late request, a
store that is out of reach, or an overwritten decision. Needs Linux and a C compiler.
"""

import argparse
import itertools
import json
import pathlib
import random
import re
import shutil
import subprocess
import tempfile

from ..differential import object_store
from .faults import KEPT, Pair, Trial, finish, refuses
from .writers import HANG_SECONDS, require


class Move(Trial):
    """Runs the move, and calls `action` before the first call that matches. A true result fails the call."""

    def __init__(self, pair, pattern, action=lambda move: move.kill()):
        super().__init__(pair, None, 0, random.Random(0))
        self.pattern, self.action, self.has_acted = pattern, action, False
        shutil.copytree(pair.template, pair.work)
        Trial.current = self
        self.move()
        with self.lock:
            require(self.has_acted, f"{pattern} is not in {self.calls}")

    def must_fail(self, call):
        with self.lock:
            self.calls.append(call)
            if self.has_acted or not re.search(self.pattern, call):
                return False
            self.has_acted = True
            return bool(self.action(self))

    def kill(self):
        self.mover.kill()
        self.mover.wait()

    def expect(self, outcome, message=""):
        require(message in self.errors, self.errors)
        require(self.check_rows([]) == outcome, f"not {outcome}: {self.errors}")

    def expect_error(self, sql, message):
        errors = self.pair.start(sql, KEPT).communicate(timeout=HANG_SECONDS)[1]
        require(message in errors, f"{sql}: {errors}")

    def commit_as_other_program(self, path, conflicts=True):
        versions = sorted((self.pair.work / path / "_delta_log").glob("*.json"))
        actions = [json.loads(line) for version in versions for line in version.read_text().splitlines()]
        action = [action for action in actions if "metaData" in action][-1]
        action["metaData"]["configuration"]["owner"] = "other"
        text = json.dumps(action if conflicts else {"commitInfo": {"operation": "OPTIMIZE"}})
        versions[0].with_name(f"{len(versions):020}.json").write_text(text)


def a_refused_decision_commits_nothing(pair):
    move = Move(pair("catalog", "delta"), r"target/_delta_log/\.", lambda it: it.commit_as_other_program("target"))
    move.expect("undone", "run it again")


def a_refused_removal_commits_nothing(pair):
    move = Move(pair("s3", "s3"), r"PUT .*source.*json", lambda it: it.commit_as_other_program("bucket/source"))
    move.expect("undone", "run it again")


def an_append_follows_a_new_property(pair):
    move = Move(pair("s3", "s3"), r"PUT .*target.*json", lambda it: it.commit_as_other_program("bucket/target"))
    move.expect("committed")


def a_denied_append_is_finished_later(pair):
    move = Move(pair("s3", "s3"), r"PUT .*target.*json", lambda _: True)
    move.expect("committed", "not yet published in s3://bucket/target")


def recovery_follows_a_compatible_commit(pair):
    move = Move(pair("delta", "delta"), r"source/_delta_log/\.")
    move.commit_as_other_program("source", conflicts=False)
    move.expect("committed")


def recovery_reports_a_conflicting_commit(pair):
    for sql in ["FROM 'source'", "COPY (SELECT 7 AS id, 7 AS part) TO 'source' (APPEND)"]:
        move = Move(pair("delta", "delta"), r"source/_delta_log/\.")
        move.commit_as_other_program("source")
        move.expect_error(sql, "only the changes to")
        require(all(move.pair.query(f"SELECT count(*) FROM '{role}'", role) == ["4"] for role in KEPT), "not copied")


def a_late_request_cannot_commit_an_undone_move(pair):
    def recover_first(move):
        move.kill()
        move.pair.query("FROM 'target'", "target")

    Move(pair("s3", "directory"), r"PUT .*json", recover_first).expect("undone")


def an_unreadable_decision_blocks_only_its_tables(pair):
    move = Move(pair("s3", "catalog"), r"rename .*commit-tx")
    (move.pair.work / "bucket/source").rename(move.pair.work / "away")
    for sql in ["FROM target", "INSERT INTO target VALUES (7, 7)", "DROP TABLE target"]:
        move.expect_error(sql, "cannot recover an interrupted commit")
    finish(move.pair.start("CREATE TABLE other AS SELECT 1 AS a; DELETE FROM other", KEPT))
    (move.pair.work / "away").rename(move.pair.work / "bucket/source")
    move.expect("committed")


def a_decision_survives_an_overwrite(pair):
    move = Move(pair("directory", "catalog"), r"rename .*commit-tx")
    (move.pair.work / "catalog").rename(move.pair.work / "away")
    move.pair.query(f"COPY (SELECT {KEPT['source']} AS id) TO 'source/' (OVERWRITE)", "source")
    (move.pair.work / "away").rename(move.pair.work / "catalog")
    move.expect("committed")


def a_catalog_reports_what_it_has_committed(pair):
    """Each call of a write fails in turn. One definition is renamed or deleted, and several go through the journal."""
    catalog = pair("catalog", "catalog")
    state = "SELECT sum(id) FROM source; SHOW TABLES"
    for change in ["INSERT INTO source VALUES (7, 7)", "DROP TABLE target", "BEGIN; DELETE FROM source; DROP TABLE target; COMMIT"]:
        for position in itertools.count(1):
            shutil.rmtree(catalog.work, ignore_errors=True)
            shutil.copytree(catalog.template, catalog.work)
            before = catalog.query(state, "source")
            trial = Trial(catalog, "error", position, random.Random(0))
            trial.is_concurrent = False
            trial.execute(f"SELECT 'committing'; {change}")
            is_undone = catalog.query(state, "source") == before
            require(is_undone == bool(trial.mover.returncode), f"{change}, {trial.calls[position - 1 :]}: {trial.errors}")
            if position > len(trial.calls):
                break


CASES = [
    a_catalog_reports_what_it_has_committed,
    a_refused_decision_commits_nothing,
    a_refused_removal_commits_nothing,
    an_append_follows_a_new_property,
    a_denied_append_is_finished_later,
    recovery_follows_a_compatible_commit,
    recovery_reports_a_conflicting_commit,
    a_late_request_cannot_commit_an_undone_move,
    an_unreadable_decision_blocks_only_its_tables,
    a_decision_survives_an_overwrite,
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("swath", type=pathlib.Path, help="the program")
    program = parser.parse_args().swath.resolve()
    with tempfile.TemporaryDirectory() as name:
        directory, source = pathlib.Path(name), pathlib.Path(__file__).with_name("storage_calls.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", directory / "storage_calls.so", source, "-ldl"], check=True)
        with object_store.serve(directory / "work", 0, refuses) as endpoint:

            def pair(*kinds):
                shutil.rmtree(directory / "-".join(kinds), ignore_errors=True)
                return Pair(program, directory, endpoint, *kinds)

            for case in CASES:
                case(pair)
                print(f"{case.__name__}: passed", flush=True)


if __name__ == "__main__":
    main()
