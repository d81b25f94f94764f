"""The functions of the swath under test, with the forms of their calls, as `.functions` lists them."""

import collections
import dataclasses
import json
import pathlib
import re
import subprocess

from . import exclusions
from .signatures import IRREGULAR, OPERATORS
from .workspace import Workspace


@dataclasses.dataclass(frozen=True)
class Function:
    """A function with its aliases, or an operator. In a form, `@` is a name and `<x>` a parameter."""

    names: tuple[str, ...]
    names_in_duckdb: tuple[str, ...]
    forms: tuple[str, ...]
    is_window: bool = False


def forms(syntax: str) -> list[str]:
    """`f(a [, b])` has the forms `@(<a>)` and `@(<a>, <b>)`."""
    if optional := re.search(r"\[([^][]*)\]", syntax):
        before, after = syntax[: optional.start()], syntax[optional.end() :]
        return list(dict.fromkeys(forms(before + after) + forms(before + optional[1] + after)))
    if repeated := re.search(r"(\w+), \.\.\.", syntax):
        return [form for count in (1, 2, 3) for form in forms(syntax.replace(repeated[0], ", ".join([repeated[1]] * count)))]
    arguments = re.sub(r"[a-z_]+", r"<\g<0>>", syntax[syntax.index("(") :])
    return ["@" + re.sub(r" +([,)])", r"\1", arguments)]


def listing(program: pathlib.Path, directory: pathlib.Path) -> dict[tuple[str, str], list[str]]:
    """The names of each function, by its syntax and description, which aliases share."""

    def run(*arguments: str) -> list[str]:
        return subprocess.check_output([program, *arguments], env={"HOME": str(directory)}, text=True).splitlines()

    syntaxes = {line.partition("(")[0]: line for line in run("-c", ".functions")}
    names = collections.defaultdict(list)
    for row in map(json.loads, run("--format", "jsonl", "--quiet", "FROM duckdb_functions()")):
        name = row["function_name"]
        names[syntaxes[name].replace(f"{name}(", "("), row["description"]].append(name)
    return names


def load(program: pathlib.Path, workspace: Workspace) -> list[Function]:
    """Each form of each operator, and each function that is not excluded."""
    with workspace.connect() as duck:
        kinds = dict(duck.sql("SELECT lower(function_name), list(function_type) FROM duckdb_functions() GROUP BY ALL").fetchall())
    functions = [Function((name,), (name,), (form,)) for name, known in OPERATORS.items() for form in known]
    for (syntax, _), names in listing(program, workspace.directory).items():
        if any(map(exclusions.is_excluded, names)):
            continue
        # DuckDB does not list functions that are syntax, such as `coalesce`.
        shared = tuple(name for name in names if name in kinds) or tuple(names)
        irregular = [form for name in names for form in IRREGULAR.get(name, [])]
        regular = [form for it in syntax.split(" or ") for form in forms(it)]
        functions.append(Function(tuple(names), shared, tuple(irregular or regular), "window" in kinds.get(shared[0], [])))
    return functions
