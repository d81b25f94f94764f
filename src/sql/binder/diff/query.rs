//! The query that compares two tables, in which the common columns are `c0`, `c1` and so on.
//!
//! With a key it is one full join, after a check that no key is repeated. Without one it is one
//! aggregation, which counts each row in both tables.

use std::collections::HashSet;
use std::ops::Range;

use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, CastKind, Cte, CteAsMaterialized, ExactNumberInfo, Expr, GroupByExpr,
    Ident, Join, JoinConstraint, JoinOperator, LimitClause, OrderBy, OrderByExpr, OrderByKind,
    OrderByOptions, Query, Select, SelectItem, SetExpr, SetOperator, SetQuantifier, TableFactor,
    TimezoneInfo, Values, With,
};

use super::{ColumnChange, Pair};
use crate::ast::build::{
    self, and, array, binary, call, case, identifier, is_null, not, null, number, text, varchar,
};
use crate::binder::relation::unique_name;

const CHANGE: &str = "change";
/// The columns of the result that follow the key.
const DETAILS: [&str; 3] = ["column_name", "old_value", "new_value"];
/// Orders the rows of the result that have one key. It is negative in those about columns.
const CELL: &str = "cell";
const IS_PRESENT: &str = "is_present";

#[derive(Clone, Copy)]
enum Side {
    Old,
    New,
}

const SIDES: [Side; 2] = [Side::Old, Side::New];

impl Side {
    fn name(self) -> &'static str {
        ["old", "new"][self as usize]
    }

    /// The CTE with the rows as they are given.
    fn given(self) -> &'static str {
        ["__old", "__new"][self as usize]
    }

    /// The CTE with the common columns, as they are compared.
    fn compared(self) -> &'static str {
        ["__o", "__n"][self as usize]
    }

    fn field(self, name: &str) -> Expr {
        Expr::CompoundIdentifier(vec![Ident::new(self.compared()), Ident::new(name)])
    }

    fn column(self, position: usize) -> Expr {
        self.field(&column_name(position))
    }
}

pub(super) struct DiffQuery<'a> {
    /// The columns of the key come first.
    pub(super) pairs: &'a [Pair],
    pub(super) key_len: usize,
}

impl DiffQuery<'_> {
    pub(super) fn build(
        &self,
        tables: [&Query; 2],
        widths: [usize; 2],
        column_changes: &[ColumnChange],
    ) -> Query {
        let mut ctes = Vec::new();
        for side in SIDES {
            let table = tables[side as usize].clone();
            ctes.push(cte(side.given(), 0..widths[side as usize], table));
        }
        ctes.extend(SIDES.map(|side| cte(side.compared(), 0..0, self.select_compared(side))));
        let differences =
            if self.key_len == 0 { self.compare_rows() } else { self.compare_cells() };
        let mut rows = SetExpr::Select(Box::new(differences));
        if !column_changes.is_empty() {
            let changes = SetExpr::Select(Box::new(list_column_changes(column_changes)));
            rows =
                build::set_operation(rows, SetOperator::Union, SetQuantifier::AllByName, changes);
        }
        let mut result = self.select_result(build::query(rows));
        let with_token = AttachedToken::empty();
        result.with = Some(With { with_token, recursive: false, cte_tables: ctes });
        result
    }

    /// Gives the columns their names, and sorts the rows by key, after those about columns.
    fn select_result(&self, rows: Query) -> Query {
        const ROWS: &str = "d";
        let field = |name: &str| Expr::CompoundIdentifier(vec![Ident::new(ROWS), Ident::new(name)]);
        let shown = 0..if self.key_len == 0 { self.pairs.len() } else { self.key_len };
        let mut taken = HashSet::from_iter(DETAILS.into_iter().chain([CHANGE]).map(String::from));
        let mut items = vec![SelectItem::UnnamedExpr(field(CHANGE))];
        let mut keys = vec![binary(field(CELL), BinaryOperator::GtEq, number(0))];
        for position in shown {
            let name = unique_name(&self.pairs[position].name, &mut taken);
            items.push(build::item(field(&column_name(position)), build::name(name)));
            // The cast keeps strings that may be numbers or dates from stopping the statement.
            let key = field(&column_name(position));
            let is_string = self.pairs[position].types.iter().any(DataType::is_string);
            keys.push(if is_string { varchar(key) } else { key });
        }
        items.extend(DETAILS.map(|name| SelectItem::UnnamedExpr(field(name))));
        keys.push(field(CELL));
        let options = OrderByOptions { asc: Some(true), nulls_first: Some(false) };
        let keys = keys.into_iter().map(|key| OrderByExpr { options, ..build::sort_key(key) });
        let rows = build::derived(rows, Some(build::alias(Ident::new(ROWS))));
        let mut result = build::select_from(items, rows);
        result.order_by =
            Some(OrderBy { kind: OrderByKind::Expressions(keys.collect()), interpolate: None });
        result
    }

    fn select_compared(&self, side: Side) -> Query {
        let values = self.pairs.iter().enumerate().map(|(position, pair)| {
            let value = column(pair.positions[side as usize]);
            let value = match &pair.types[1 - side as usize] {
                _ if !pair.is_text => value,
                other if pair.types[side as usize].is_string() => respell(value, other),
                _ => varchar(value),
            };
            named(value, &column_name(position))
        });
        let items = values.chain([named(build::boolean(true), IS_PRESENT)]);
        build::select_from(items, table(side.given()))
    }

    /// A row that one table has more often than the other is listed that many times.
    fn compare_rows(&self) -> Select {
        let columns = || (0..self.pairs.len()).map(column);
        let items = || columns().map(SelectItem::UnnamedExpr);
        let weighted = |side: Side, weight: Expr| {
            let rows =
                build::select(items().chain([named(weight, "weight")]), [table(side.compared())]);
            SetExpr::Select(Box::new(rows))
        };
        let old = weighted(Side::Old, build::minus_one());
        let new = weighted(Side::New, number(1));
        let both = build::set_operation(old, SetOperator::Union, SetQuantifier::All, new);
        let sum = || call("sum", [identifier("weight")]);
        let mut counted = build::select(
            items().chain([named(sum(), "surplus")]),
            [build::derived(build::query(both), None)],
        );
        counted.group_by = GroupByExpr::Expressions(columns().collect(), Vec::new());
        counted.having = Some(binary(sum(), BinaryOperator::NotEq, number(0)));

        let is_added = binary(identifier("surplus"), BinaryOperator::Gt, number(0));
        let change = case([(is_added, text("added"))], Some(text("removed")));
        let copies = call("range", [call("abs", [identifier("surplus")])]);
        let mut result = vec![named(change, CHANGE)];
        result.extend(items());
        result.extend(DETAILS.map(|name| named(varchar(null()), name)));
        result.push(named(call("unnest", [copies]), CELL));
        build::select(result, [subquery(counted)])
    }

    /// Each row that differs has a list of cells, whose first stands for the whole row.
    fn compare_cells(&self) -> Select {
        let values = self.key_len..self.pairs.len();
        let is_absent = |side: Side| is_null(side.field(IS_PRESENT));
        let is_lone = || build::or(is_absent(Side::Old), is_absent(Side::New));
        let sides = |at: usize| SIDES.map(|side| Box::new(side.column(at)));
        let differs = |at: usize| {
            let [old, new] = sides(at);
            Expr::IsDistinctFrom(old, new)
        };
        let if_changed =
            |at: usize, value: Expr| case([(and(not(is_lone()), differs(at)), value)], None);
        let cells = |first: Expr, item: &dyn Fn(usize) -> Expr| {
            call("unnest", [array([first].into_iter().chain(values.clone().map(item)))])
        };
        let changed_values = |side: Side| {
            cells(varchar(null()), &|at| if_changed(at, self.format(at, side, side.column(at))))
        };
        let change = case(
            [(is_absent(Side::Old), text("added")), (is_absent(Side::New), text("removed"))],
            Some(text("changed")),
        );
        let mut items = vec![named(change, CHANGE)];
        for at in 0..self.key_len {
            let key = call("coalesce", [Side::New.column(at), Side::Old.column(at)]);
            items.push(named(key, &column_name(at)));
        }
        let names = cells(varchar(null()), &|at| text(&self.pairs[at].name));
        let details = [names, changed_values(Side::Old), changed_values(Side::New)];
        items.extend(details.into_iter().zip(DETAILS).map(|(value, name)| named(value, name)));
        let whole_row = case([(is_lone(), number(0))], None);
        items.push(named(cells(whole_row, &|at| if_changed(at, number(at))), CELL));

        let keys_match = build::conjunction((0..self.key_len).map(|at| {
            let [old, new] = sides(at);
            Expr::IsNotDistinctFrom(old, new)
        }));
        let mut joined = build::select(items, [self.check_key(Side::Old)]);
        joined.from[0].joins.push(Join {
            relation: self.check_key(Side::New),
            global: false,
            join_operator: JoinOperator::FullOuter(JoinConstraint::On(keys_match)),
        });
        joined.selection =
            Some(any([is_lone()].into_iter().chain(values.clone().map(differs)).collect()));
        let mut result = build::select([build::wildcard()], [subquery(joined)]);
        result.selection = Some(build::is_not_null(identifier(CELL)));
        result
    }

    /// The rows of a side, or an error that names a repeated key.
    fn check_key(&self, side: Side) -> TableFactor {
        let concat = |left, right| binary(left, BinaryOperator::StringConcat, right);
        let keys = || (0..self.key_len).map(column);
        let items =
            keys().map(SelectItem::UnnamedExpr).chain([named(build::count_star(), "total")]);
        let mut repeated = build::select(items, [table(side.compared())]);
        repeated.group_by = GroupByExpr::Expressions(keys().collect(), Vec::new());
        repeated.having = Some(binary(build::count_star(), BinaryOperator::Gt, number(1)));
        let mut first = build::select_query(repeated);
        first.limit_clause = Some(LimitClause::LimitOffset {
            limit: Some(number(1)),
            offset: None,
            limit_by: Vec::new(),
        });
        let values = (0..self.key_len).map(|at| {
            let value = call("coalesce", [self.format(at, side, column(at)), text("NULL")]);
            concat(text(format!("{} = ", self.pairs[at].name)), value)
        });
        let start = text(format!("the key is not unique: the {} table has ", side.name()));
        let values = call("concat_ws", [text(", ")].into_iter().chain(values));
        let parts = [varchar(identifier("total")), text(" rows with "), values];
        let error = call("error", [parts.into_iter().fold(start, concat)]);
        let check = build::select_columns([error], build::derived(first, None));
        let mut rows = build::select([build::wildcard()], [table(side.compared())]);
        rows.selection = Some(is_null(Expr::Subquery(Box::new(check))));
        build::derived(build::select_query(rows), Some(build::alias(Ident::new(side.compared()))))
    }

    /// A value of a column as text. Bytes need not be valid UTF-8.
    fn format(&self, position: usize, side: Side, value: Expr) -> Expr {
        let pair = &self.pairs[position];
        if !pair.is_text && pair.types[side as usize].is_binary() {
            return call("hex", [value]);
        }
        varchar(value)
    }
}

/// A string that is exactly a value of the other side's type, spelled as that side prints it:
/// `10.50` becomes `10.5` beside a DOUBLE. A leading zero is part of a code, so `05` stays.
fn respell(string: Expr, other: &DataType) -> Expr {
    let double = || ast::DataType::Double(ExactNumberInfo::None);
    let timestamp = || ast::DataType::Timestamp(None, TimezoneInfo::None);
    let (own_type, exact_type) = match other {
        DataType::Float32 => (ast::DataType::Real, ast::DataType::Real),
        DataType::Float64 => (double(), double()),
        DataType::Decimal128(precision, scale) => {
            let digits = ExactNumberInfo::PrecisionAndScale((*precision).into(), (*scale).into());
            (ast::DataType::Decimal(digits), double())
        }
        integer if integer.is_integer() => (ast::DataType::BigInt(None), double()),
        DataType::Boolean => (ast::DataType::Boolean, ast::DataType::Boolean),
        DataType::Date32 => (ast::DataType::Date, timestamp()),
        DataType::Timestamp(_, None) => (timestamp(), timestamp()),
        _ => return varchar(string),
    };
    let parse = |data_type| {
        let expr = Box::new(string.clone());
        Expr::Cast { kind: CastKind::TryCast, expr, data_type, array: false, format: None }
    };
    let mut is_exact = build::eq(parse(own_type.clone()), parse(exact_type));
    if other.is_numeric() {
        is_exact = and(is_exact, not(call("regexp_like", [string.clone(), text(r"^\s*[+-]?0\d")])));
    }
    case([(is_exact, varchar(parse(own_type)))], Some(varchar(string)))
}

fn list_column_changes(changes: &[ColumnChange]) -> Select {
    let rows =
        changes.iter().enumerate().map(|(position, ColumnChange { change, name, types })| {
            let cell = binary(number(position), BinaryOperator::Minus, number(changes.len()));
            let [old, new] = types.clone().map(|name| name.map_or_else(null, text));
            ast::Parens::with_empty_span(vec![cell, text(*change), text(name), old, new])
        });
    let values = Values { explicit_row: false, value_keyword: false, rows: rows.collect() };
    let names = [CELL, CHANGE].into_iter().chain(DETAILS).map(Ident::new);
    let alias = build::alias_with_columns(Ident::new("t"), names);
    build::select(
        [build::wildcard()],
        [build::derived(build::query(SetExpr::Values(values)), Some(alias))],
    )
}

/// A balanced tree of ORs, because a table can have thousands of columns.
fn any(mut conditions: Vec<Expr>) -> Expr {
    if conditions.len() < 2 {
        return build::disjunction(conditions);
    }
    let right = conditions.split_off(conditions.len() / 2);
    build::or(any(conditions), any(right))
}

/// `name(c0, c1, ..) AS NOT MATERIALIZED (query)`
fn cte(name: &str, columns: Range<usize>, query: Query) -> Cte {
    Cte {
        alias: build::alias_with_columns(
            Ident::new(name),
            columns.map(column_name).map(Ident::new),
        ),
        query: Box::new(query),
        from: None,
        materialized: Some(CteAsMaterialized::NotMaterialized),
        closing_paren_token: AttachedToken::empty(),
    }
}

fn column_name(position: usize) -> String {
    format!("c{position}")
}

fn column(position: usize) -> Expr {
    identifier(column_name(position))
}

fn named(value: Expr, name: &str) -> SelectItem {
    build::item(value, Ident::new(name))
}

fn table(name: &str) -> TableFactor {
    build::table(build::object_name(name), None, None)
}

fn subquery(select: Select) -> TableFactor {
    build::derived(build::select_query(select), None)
}
