"""SQL generation, where swath differs from SQLAlchemy's defaults."""

from __future__ import annotations

from typing import Any

from sqlalchemy import JSON, Float, Integer, Numeric, Sequence, exc
from sqlalchemy.schema import CreateSequence, DropSequence
from sqlalchemy.sql import compiler


class IdentifierPreparer(compiler.IdentifierPreparer):
    def _requires_quotes(self, value: str) -> bool:
        # Quoting every name needs no copy of the parser's keywords.
        return True

    def format_nextval(self, sequence: Sequence) -> str:
        return "nextval('{}')".format(self.format_sequence(sequence).replace("'", "''"))

    def key_sequence(self, column: Any) -> Sequence | None:
        """The sequence that is created and dropped with the table of an autoincrement column."""
        table = column.table
        if column is not table.autoincrement_column:
            return None
        if column.default is not None and not getattr(column.default, "optional", False):
            return None
        name = f"{table.name}__{column.name}__seq".replace(".", "_")
        # A reflected column has the call of `nextval` as its default.
        if hasattr(column.server_default, "arg") and name not in str(column.server_default.arg):
            return None
        options = ("start", "increment", "minvalue", "maxvalue", "cycle")
        return Sequence(name, schema=table.schema, **{key: getattr(column.identity, key, None) for key in options})


def _divides_decimals(binary: Any) -> bool:
    """Whether the result is to be a `Decimal` with all digits, which `/` would round to a DOUBLE."""
    types = [getattr(each.type, "impl_instance", each.type) for each in (binary, binary.left, binary.right)]
    result, left, right = (isinstance(it, Numeric) and not isinstance(it, Float) and it.asdecimal for it in types)
    return result and (left or right)


class StatementCompiler(compiler.SQLCompiler):
    def visit_sequence(self, sequence: Sequence, **kw: Any) -> str:
        return self.preparer.format_nextval(sequence)

    def limit_clause(self, select: Any, **kw: Any) -> str:
        clauses = {"LIMIT": select._limit_clause, "OFFSET": select._offset_clause}
        return "".join(f" {word} {self.process(value, **kw)}" for word, value in clauses.items() if value is not None)

    def visit_empty_set_op_expr(self, type_: Any, expand_op: Any, **kw: Any) -> str:
        return self.visit_empty_set_expr(type_)

    def visit_empty_set_expr(self, element_types: Any, **kw: Any) -> str:
        return f"SELECT {', '.join(f'NULL AS c{index}' for index in range(len(element_types)))} WHERE false"

    def update_from_clause(self, statement: Any, table: Any, others: Any, hints: Any, **kw: Any) -> str:
        return "FROM " + self._tables(others, kw)

    def delete_extra_from_clause(self, statement: Any, table: Any, others: Any, hints: Any, **kw: Any) -> str:
        return "USING " + self._tables(others, kw)

    def visit_truediv_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._operands("decimal_div({}, {})" if _divides_decimals(binary) else "{} / {}", binary, kw)

    def visit_floordiv_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        are_integers = all(side.type._type_affinity is Integer for side in (binary.left, binary.right))
        if are_integers:
            return self._operands("({} // {})", binary, kw)
        return f"floor({self.visit_truediv_binary(binary, operator, **kw)})"

    def visit_bitwise_xor_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._operands("xor({}, {})", binary, kw)

    def visit_getitem_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._operands("{}[{}]", binary, kw)

    def visit_slice(self, element: Any, **kw: Any) -> str:
        return f"{self.process(element.start, **kw)}:({self.process(element.stop, **kw)})"

    def visit_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._operands("regexp_matches({}, {}", binary, kw) + self._flags(binary) + ")"

    def visit_not_regexp_match_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return f"(NOT {self.visit_regexp_match_op_binary(binary, operator, **kw)})"

    def visit_regexp_replace_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._operands("regexp_replace({}, {}", binary, kw) + self._flags(binary) + ")"

    def visit_json_getitem_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        if binary.type._type_affinity is JSON:
            return self._operands("json_extract({}, {})", binary, kw)
        value = self._operands("json_extract_string({}, {})", binary, kw)
        return f"CAST({value} AS {binary.type.compile(self.dialect)})"

    visit_json_path_getitem_op_binary = visit_json_getitem_op_binary

    def visit_aggregate_strings_func(self, function: Any, **kw: Any) -> str:
        return "string_agg" + self.function_argspec(function, **kw)

    def _operands(self, template: str, binary: Any, kw: dict[str, Any]) -> str:
        return template.format(self.process(binary.left, **kw), self.process(binary.right, **kw))

    def _flags(self, binary: Any) -> str:
        flags = binary.modifiers["flags"]
        return ", '{}'".format(flags.replace("'", "''")) if flags else ""

    def _tables(self, tables: Any, kw: dict[str, Any]) -> str:
        return ", ".join(self.process(table, **{**kw, "asfrom": True}) for table in tables)


class DDLCompiler(compiler.DDLCompiler):
    def get_column_default_string(self, column: Any) -> str | None:
        sequence = self.preparer.key_sequence(column)
        if column.identity is not None and (column.identity.always or not sequence):
            raise exc.CompileError("swath supports Identity only on an integer primary key and without always=True")
        return self.preparer.format_nextval(sequence) if sequence else super().get_column_default_string(column)

    def visit_foreign_key_constraint(self, constraint: Any, **kw: Any) -> str:
        # Relationships need foreign keys, which swath cannot check.
        return super().visit_foreign_key_constraint(constraint, **kw) + " NOT ENFORCED"

    def visit_create_table(self, create: Any, **kw: Any) -> str:
        sequences = [self.process(CreateSequence(each, if_not_exists=True)) for each in self._sequences(create.element)]
        return ";".join([*sequences, super().visit_create_table(create, **kw)])

    def visit_drop_table(self, drop: Any, **kw: Any) -> str:
        sequences = [self.process(DropSequence(each, if_exists=True)) for each in self._sequences(drop.element)]
        return ";\n".join([super().visit_drop_table(drop, **kw), *sequences])

    def _sequences(self, table: Any) -> list[Sequence]:
        return list(filter(None, map(self.preparer.key_sequence, table.columns)))
