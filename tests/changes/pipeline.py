"""Runs the job of docs/guide/run-a-daily-job.md while files arrive and people do things to the project.

After each step, the table must have the rows of a model. A job may fail only after a step that allows it, and
must then have changed nothing. The same holds if it sets a file aside. The scripts are taken from the manual, and
adapted to the other kinds of table. Half of the projects run them without `ON_ERROR`.
"""

import argparse
import collections
import csv
import datetime
import gzip
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
import zipfile
from decimal import Decimal
from pathlib import Path

MANUAL = Path(__file__).resolve().parents[2] / "docs" / "guide" / "run-a-daily-job.md"
KINDS = ["delta", "directory", "catalog"]
CUSTOMERS = ["ann", "bob", "737", "0737", "1.50", "NA"]
# The delimiter, the decimal separator, the thousands separator and the format of dates.
NOTATIONS = [
    (",", ".", "", "%Y-%m-%d"),
    (";", ",", ".", "%d.%m.%Y"),
    (";", ",", ".", "%d/%m/%Y"),
    (",", ".", ",", "%m/%d/%Y"),
]


def read_script(name, kind):
    text = re.search(rf"cat > {name} <<'END'\n(.*?)END\n", MANUAL.read_text(), re.DOTALL)[1]
    if kind == "delta":
        return text
    text = text.replace("USING delta PARTITIONED BY (day)", "")
    assert "delta" not in text
    return text.replace("'lake'", "lake") if kind == "catalog" else text.replace("CREATE TABLE 'lake'", "CREATE TABLE 'lake/'")


class Project:
    def __init__(self, program, kind, chance, top):
        self.program, self.kind, self.chance, self.top = program, kind, chance, top
        self.path, self.inbox, self.gone = top / "project", "raw", "nobody"
        self.table = "lake" if kind == "catalog" else "'lake'"
        # The rows that the table must have, those that wait in the source, and the last corrections.
        self.rows, self.pending, self.fixes = {}, {}, {}
        self.count, self.notation, self.has_changed_notation, self.is_new_notation = 0, NOTATIONS[0], False, True
        self.scale, self.job_seconds, self.events = 2, 0.1, collections.Counter()
        (self.path / "raw").mkdir(parents=True)
        (self.path / "fixes.csv").write_text("id,amount\n0,1\n")
        self.sets_aside = chance.random() < 0.5
        for name in ["setup.sql", "daily.sql"]:
            script = read_script(name, kind)
            (self.path / name).write_text(script if self.sets_aside else script.replace("(ON_ERROR 'skip_file')", ""))
        self.execute("-f", "setup.sql")

    def start(self, *arguments):
        environment = {"HOME": str(self.top), "XDG_CACHE_HOME": str(self.top / "cache")}
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        command = [self.program, "--catalog", "shop", *arguments]
        return subprocess.Popen(command, cwd=self.path, env=environment, text=True, **pipes)

    def execute(self, *arguments):
        process = self.start(*arguments)
        output, messages = process.communicate()
        assert process.returncode == 0, f"{arguments}: {messages}"
        return output

    def start_job(self):
        values = {"inbox": self.inbox, "fixes": "fixes.csv", "gone": self.gone, "report": "revenue.csv"}
        return self.start("-f", "daily.sql", *(f"-P{key}={value}" for key, value in values.items()))

    def read_table(self):
        text = self.execute("--format", "csv", "--no-header", f"SELECT id, day, customer, amount FROM {self.table}")
        found = csv.reader(text.splitlines())
        return sorted((int(key), (day, customer, Decimal(amount))) for key, day, customer, amount in found)

    def job_states(self):
        """The rows before the job, and after each of its statements that change them."""
        loaded = self.rows | self.pending
        merged = {key: (*row[:2], self.fixes.get(key, row[2])) for key, row in loaded.items()}
        return [self.rows, loaded, merged, {key: row for key, row in merged.items() if row[1] != self.gone}]

    def run_job(self, may_fail=False):
        """Returns the messages of a job that has failed, or has set a file aside."""
        started, job = time.monotonic(), self.start_job()
        _, messages = job.communicate()
        has_failed = job.returncode != 0 or "note: set aside" in messages
        assert not has_failed or may_fail and job.returncode in (0, 1, 2, 3), messages
        if not has_failed:
            self.rows, self.pending, self.job_seconds = self.job_states()[-1], {}, time.monotonic() - started
            report = list(csv.DictReader((self.path / "revenue.csv").read_text().splitlines()))
            assert sum(Decimal(day["total"]) for day in report) == sum(row[2] for row in self.rows.values())
        found = self.read_table()
        assert found == sorted(self.rows.items()), f"{set(found) ^ set(self.rows.items())} after: {messages}"
        self.events["jobs that failed and changed nothing"] += has_failed
        return messages if has_failed else None

    def new_name(self, extension=""):
        self.count += 1
        return f"{self.chance.choice('amz')}{self.count}{extension}"

    def source_files(self, pattern="*"):
        return sorted(path for path in (self.path / self.inbox).glob(pattern) if path.is_file() and path.name[0] != ".")

    def choose_file(self, pattern="*"):
        if not self.source_files(pattern):
            self.arrive()
        return self.chance.choice(self.source_files(pattern) or self.source_files())

    def write_file(self, edit=None, amount=None):
        """Only the first file in a notation is sure to prove it."""
        delimiter, decimal, thousands, date_format = self.notation
        lines, rows = [["id", "day", "customer", "amount"]], {}
        for _ in range(self.chance.randint(1, 3)):
            self.count += 1
            is_proof = self.is_new_notation and not rows
            day = datetime.date(2024, 3, 14 if is_proof else self.chance.choice([2, 3, 15]))
            value = amount or Decimal("1234.50" if is_proof else self.chance.choice(["7", "1500", "12.25", "2000.75"]))
            text = f"{value:,}".translate({ord(","): thousands, ord("."): decimal})
            customer = self.chance.choice(CUSTOMERS)
            # Among numbers, it suggests a decimal point even though it is a string, and an amount of 1.500 is then refused.
            if customer == "1.50" and decimal == "," and not any(row[1].islower() for row in rows.values()):
                customer = "737"
            rows[self.count] = (day.isoformat(), customer, value)
            lines.append([self.count, day.strftime(date_format), rows[self.count][1], text])
        path = self.path / self.inbox / self.new_name(".csv")
        with path.open("w", newline="") as file:
            csv.writer(file, delimiter=delimiter, lineterminator="\n").writerows(edit(lines) if edit else lines)
        self.pending |= rows
        return path, rows

    def withdraw(self, path, rows):
        path.unlink()
        self.pending = {key: row for key, row in self.pending.items() if key not in rows}

    def arrive(self):
        path, rows = self.write_file()
        # After a change of notation, earlier files may leave two readings open.
        if messages := self.run_job(may_fail=self.has_changed_notation):
            assert path.name in messages, messages
            self.withdraw(path, rows)
        else:
            self.is_new_notation = False

    def change_notation(self):
        self.has_changed_notation = bool(self.rows) or not self.is_new_notation or bool(self.source_files())
        self.notation, self.is_new_notation = self.chance.choice(NOTATIONS), True
        self.arrive()

    def change_columns(self):
        edit = self.chance.choice([
            lambda lines: [[*line, "coupon"] for line in lines],
            lambda lines: lines[1:],
            lambda _: [["<html>"], ["<body>Not found</body>"], ["</html>"]],
        ])
        path, rows = self.write_file(edit)
        assert path.name in self.run_job(may_fail=True)
        self.withdraw(path, rows)

    def omit_column(self):
        path, rows = self.write_file(lambda lines: [[*line[:2], line[3]] for line in lines])
        self.pending |= {key: (day, "", amount) for key, (day, _, amount) in rows.items()}
        if self.run_job(may_fail=self.has_changed_notation):
            self.withdraw(path, rows)

    def reorder_columns(self):
        path, rows = self.write_file(lambda lines: [line[::-1] for line in lines])
        if self.run_job(may_fail=self.has_changed_notation):
            self.withdraw(path, rows)

    def need_more_digits(self):
        self.scale = 4 if self.scale == 2 else min(self.scale + 1, 9)
        path, rows = self.write_file(amount=Decimal(1) / 4 + Decimal(1).scaleb(-self.scale))
        messages = self.run_job(may_fail=True)
        if messages and self.sets_aside:
            messages = self.start(f"COPY INTO {self.table} FROM '{self.inbox}'").communicate()[1]
        if hint := re.search(r"ALTER TABLE .*", messages or ""):
            self.execute(hint[0])
            messages = self.run_job(may_fail=self.has_changed_notation)
        if messages:
            assert self.has_changed_notation, messages
            self.withdraw(path, rows)

    def correct(self):
        keys = self.chance.sample(sorted(self.rows), min(len(self.rows), 2))
        with (self.path / "fixes.csv").open("a") as file:
            for key in keys + keys[:1]:
                self.fixes[key] = Decimal(self.chance.randrange(10_000)) / 4
                file.write(f"{key},{self.fixes[key]}\n")
        self.run_job()

    def erase(self):
        self.gone = self.chance.choice(CUSTOMERS)
        self.run_job()
        self.gone = "nobody"

    def kill(self):
        if not self.has_changed_notation:
            self.write_file()
        job = self.start_job()
        time.sleep(self.chance.uniform(0, self.job_seconds))
        job.kill()
        job.communicate()
        assert self.read_table() in [sorted(rows.items()) for rows in self.job_states()]
        self.run_job()

    def move_project(self):
        moved = self.top / self.new_name() / "project"
        moved.parent.mkdir()
        copy = self.chance.choice([None, shutil.copy2, shutil.copy])
        if copy:
            shutil.copytree(self.path, moved, copy_function=copy)
            shutil.rmtree(self.path)
        else:
            self.path.rename(moved)
        self.path = moved
        self.run_job()

    def move_source(self):
        """As if it were mounted elsewhere. With new times, its files could be new ones with equal content."""
        inbox = f"{self.new_name()}/raw"
        copy = self.chance.choice([shutil.copy2, shutil.copy])
        shutil.copytree(self.path / self.inbox, self.path / inbox, copy_function=copy)
        shutil.rmtree(self.path / self.inbox)
        self.inbox = inbox
        self.decide_on_duplicates(may_fail=copy is shutil.copy)

    def touch(self):
        os.utime(self.choose_file())
        self.run_job()

    def rename(self):
        path = self.choose_file()
        path.rename(path.with_name(self.new_name() + "".join(path.suffixes)))
        self.decide_on_duplicates(may_fail=True)

    def copy(self):
        path = self.choose_file()
        shutil.copy(path, path.with_name(self.new_name() + "".join(path.suffixes)))
        self.decide_on_duplicates(may_fail=True)

    def decide_on_duplicates(self, may_fail):
        if messages := self.run_job(may_fail):
            assert "ON_DUPLICATE" in messages or self.sets_aside and "same content" in messages, messages
            self.execute(f"COPY INTO {self.table} FROM '{self.inbox}' (ON_DUPLICATE 'skip')")
            self.run_job()

    def compress(self):
        path = self.choose_file()
        if path.suffix == ".gz":
            path.with_suffix("").write_bytes(gzip.decompress(path.read_bytes()))
            path.unlink()
        elif path.suffix == ".csv":
            path.with_name(f"{path.name}.gz").write_bytes(gzip.compress(path.read_bytes()))
            path.unlink()
        self.run_job()

    def extract(self):
        path, rows = self.write_file()
        archive = path.with_suffix(".zip")
        with zipfile.ZipFile(archive, "w") as file:
            file.write(path, path.name)
        path.unlink()
        if self.run_job(may_fail=self.has_changed_notation):
            return self.withdraw(archive, rows)
        with zipfile.ZipFile(archive) as file:
            file.extractall(archive.parent)
        archive.unlink()
        return self.decide_on_duplicates(may_fail=True)

    def compact(self):
        """It may merge a file that is not loaded yet with loaded ones."""
        self.choose_file()
        has_new_file = not self.has_changed_notation and self.chance.random() < 0.3
        if has_new_file:
            self.write_file()
        self.start(f"OPTIMIZE '{self.inbox}'").communicate()
        if messages := self.run_job(may_fail=True):
            assert "in place of other files" in messages, messages
            self.events["compacted files that were refused" + " with new rows" * has_new_file] += 1
            for path in self.source_files():
                path.unlink()
            self.pending = {}

    def delete_loaded(self):
        self.choose_file().unlink()
        self.run_job()


STEPS = {
    Project.arrive: 10,
    Project.change_notation: 0.5,
    Project.change_columns: 1,
    Project.omit_column: 0.5,
    Project.reorder_columns: 1,
    Project.need_more_digits: 0.5,
    Project.correct: 2,
    Project.erase: 1,
    Project.kill: 2,
    Project.move_project: 2,
    Project.move_source: 1,
    Project.touch: 1,
    Project.rename: 1,
    Project.copy: 1,
    Project.compress: 1,
    Project.extract: 1,
    Project.compact: 1,
    Project.delete_loaded: 1,
}


def run_project(program, kind, seed, step_count):
    chance = random.Random(seed)
    with tempfile.TemporaryDirectory() as top:
        project = Project(program, kind, chance, Path(top))
        project.change_notation()
        done = []
        try:
            for step in chance.choices(list(STEPS), list(STEPS.values()), k=step_count):
                done.append(step.__name__)
                step(project)
        except Exception:
            print(f"{kind}, seed {seed}, after {', '.join(done)}", file=sys.stderr)
            raise
        return project.events + collections.Counter(steps=len(done))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, default=42, help="each is a project with one kind of table")
    parser.add_argument("--steps", type=int, default=50, help="for each seed")
    arguments = parser.parse_args()
    events = collections.Counter()
    for seed in range(arguments.seed, arguments.seed + arguments.seeds):
        events += run_project(arguments.program, KINDS[seed % len(KINDS)], seed, arguments.steps)
    print(", ".join(f"{count} {event}" for event, count in events.items()))


if __name__ == "__main__":
    main()
