//! ASOF joins as ordinary joins.
//!
//! ```text
//! t ASOF JOIN u ON t.k = u.k AND t.at >= u.at
//!   t JOIN (SELECT *, lead(at) OVER (PARTITION BY k ORDER BY at) AS next FROM u WHERE at IS NOT NULL) u
//!     ON t.k = u.k AND t.at >= u.at AND (u.next IS NULL OR t.at < u.next)
//! ```
//!
//! Each row of `u` is then valid for an interval, which the range join finds by binary search. The
//! window must see the values that the join compares, so a string that is compared with a number,
//! or a TIMESTAMP that is compared with a TIMESTAMPTZ, is cast first.
//!
//! The partner is the nearest row among those that meet all conditions. With a condition such as
//! `t.v <> u.v` the candidates differ for each row of `t`, so there are no such intervals, and a
//! LATERAL subquery takes the nearest candidate.

use datafusion::arrow::datatypes::DataType as ArrowType;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, ExactNumberInfo, Expr, Ident, OrderByExpr, OrderByOptions,
    TableFactor, TableWithJoins, TimezoneInfo,
};

use super::Rewriter;
use super::joins::{HIDDEN, name_of};
use super::limit::first_rows;
use crate::common::error::{Error, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::has;

/// The tables whose columns an expression uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Uses {
    Neither,
    Left,
    Right,
    Both,
}

/// The condition that decides which row is the nearest.
struct Inequality<'a> {
    left: &'a Expr,
    right: &'a Expr,
    /// Whether the partner is the last row before the left one, and not the first after it.
    looks_back: bool,
    is_strict: bool,
}

/// The conditions of an ASOF join by their roles.
#[derive(Default)]
struct Conditions<'a> {
    /// The expressions over the left and the right table that equalities compare.
    keys: Vec<(&'a Expr, &'a Expr)>,
    inequalities: Vec<Inequality<'a>>,
    /// The conditions on the right table alone.
    filters: Vec<Expr>,
    /// Whether any other condition uses both tables.
    has_residual: bool,
}

impl<'a> Conditions<'a> {
    fn add(&mut self, condition: &'a Expr, uses: &dyn Fn(&Expr) -> Uses) {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq};
        match uses(condition) {
            Uses::Neither | Uses::Left => return,
            Uses::Right => return self.filters.push(condition.clone()),
            Uses::Both => {}
        }
        let (first, op, second) = match condition {
            Expr::BinaryOp { left, op: op @ (Eq | Gt | GtEq | Lt | LtEq), right } => {
                (left.as_ref(), op.clone(), right.as_ref())
            }
            Expr::IsNotDistinctFrom(left, right) => (left.as_ref(), Eq, right.as_ref()),
            _ => {
                self.has_residual = true;
                return;
            }
        };
        let (left, right, is_swapped) = match (uses(first), uses(second)) {
            (Uses::Left, Uses::Right) => (first, second, false),
            (Uses::Right, Uses::Left) => (second, first, true),
            _ => {
                self.has_residual = true;
                return;
            }
        };
        if op == Eq {
            self.keys.push((left, right));
        } else {
            let looks_back = matches!(op, Gt | GtEq) != is_swapped;
            let is_strict = matches!(op, Gt | Lt);
            self.inequalities.push(Inequality { left, right, looks_back, is_strict });
        }
    }
}

/// The condition of the ordinary join that replaces an ASOF join.
pub(super) struct AsOfJoin {
    pub(super) on: Expr,
    /// Whether the right table got the helper column.
    pub(super) has_end: bool,
}

impl Rewriter<'_> {
    /// Replaces the right table of an ASOF join. `both` is its cross join with the tables to its
    /// left, and `end` names the helper column that it may get.
    pub(super) fn rewrite_as_of(
        &self,
        table: &mut TableFactor,
        both: TableWithJoins,
        conditions: &[Expr],
        end: &str,
    ) -> Result<AsOfJoin> {
        let own = name_of(table).ok_or_else(invalid_condition)?;
        let columns = self.columns_of_table(table)?;
        let uses = |expr: &Expr| tables_used(expr, &own, &columns);
        let mut roles = Conditions::default();
        conditions.iter().for_each(|condition| roles.add(condition, &uses));
        // With one constant operand, an inequality is a filter unless there is no other.
        if roles.inequalities.is_empty() {
            let constant_as_left = |expr: &Expr| match (uses(expr), conditions.contains(expr)) {
                (Uses::Right, true) => Uses::Both,
                (Uses::Neither, _) => Uses::Left,
                (other, _) => other,
            };
            roles = Conditions::default();
            conditions.iter().for_each(|condition| roles.add(condition, &constant_as_left));
        }
        let [Inequality { left, right, looks_back, is_strict }] = roles.inequalities[..] else {
            return Err(invalid_condition());
        };
        let mut keys = self.as_compared(roles.keys.iter().copied().chain([(left, right)]), both);
        let time = build::nested(keys.pop().expect("the inequality is the last pair"));
        let alias = Some(build::alias(own.clone()));
        let mut select = build::select([build::wildcard()], [table.clone()]);
        if roles.has_residual {
            select.selection = Some(build::conjunction(conditions.iter().cloned()));
            let options = OrderByOptions { asc: Some(!looks_back), nulls_first: None };
            let nearest = OrderByExpr { options, ..build::sort_key(time) };
            let subquery = Box::new(first_rows(select, nearest, build::number(1)));
            *table = TableFactor::Derived { lateral: true, subquery, alias, sample: None };
            return Ok(AsOfJoin { on: build::boolean(true), has_end: false });
        }
        let (function, beyond) = match (looks_back, is_strict) {
            (true, false) => ("lead", BinaryOperator::Lt),
            (true, true) => ("lead", BinaryOperator::LtEq),
            (false, false) => ("lag", BinaryOperator::Gt),
            (false, true) => ("lag", BinaryOperator::GtEq),
        };
        let next = build::function(function, [time.clone()]);
        let next = build::over(next, keys, vec![build::sort_key(time.clone())]);
        select.projection.push(build::item(next, Ident::new(end)));
        let on = conditions.iter().filter(|condition| !roles.filters.contains(condition));
        let mut on: Vec<Expr> = on.cloned().collect();
        roles.filters.push(build::is_not_null(time));
        select.selection = Some(build::conjunction(roles.filters));
        *table = build::derived(build::select_query(select), alias);
        let is_last = build::is_null(build::identifier(end));
        let is_within = build::binary(left.clone(), beyond, build::identifier(end));
        on.push(build::nested(build::or(is_last, is_within)));
        Ok(AsOfJoin { on: build::conjunction(on), has_end: true })
    }

    /// The right operand of each comparison, with the implicit cast that could change the order of
    /// its values or make two of them equal.
    fn as_compared<'a>(
        &self,
        pairs: impl Iterator<Item = (&'a Expr, &'a Expr)>,
        tables: TableWithJoins,
    ) -> Vec<Expr> {
        let operands: Vec<&Expr> = pairs.flat_map(|(left, right)| [left, right]).collect();
        let items = operands.iter().enumerate().map(|(index, operand)| {
            build::item((*operand).clone(), Ident::new(format!("{HIDDEN}operand{index}")))
        });
        let mut select = build::select(items, []);
        select.from.push(tables);
        // An invalid condition is left for the planner to report.
        let types = self.types_of_query(build::select_query(select)).unwrap_or_default();
        let convert = |index: usize| {
            let right = operands[index + 1].clone();
            match types
                .get(index..index + 2)
                .and_then(|types| reordering_cast(&types[0], &types[1]))
            {
                Some(target) => build::cast(build::nested(right), target),
                None => right,
            }
        };
        (0..operands.len()).step_by(2).map(convert).collect()
    }
}

/// The type to which a comparison casts its right operand, if that cast is not strictly increasing.
fn reordering_cast(left: &ArrowType, right: &ArrowType) -> Option<DataType> {
    use ArrowType::{Date32, Decimal128, Timestamp, UInt64};
    let is_string = right.is_string();
    let decimal = |precision: u8, scale: i8| {
        DataType::Decimal(ExactNumberInfo::PrecisionAndScale(precision.into(), scale.into()))
    };
    Some(match left {
        Timestamp(_, Some(_)) if is_string || matches!(right, Timestamp(_, None)) => {
            DataType::Timestamp(None, TimezoneInfo::Tz)
        }
        float if float.is_floating() && (is_string || right.is_integer() || right.is_decimal()) => {
            DataType::Double(ExactNumberInfo::None)
        }
        _ if !is_string => return None,
        Timestamp(..) => DataType::Timestamp(None, TimezoneInfo::None),
        Date32 => DataType::Date,
        Decimal128(precision, scale) => decimal(*precision, *scale),
        UInt64 => decimal(20, 0),
        integer if integer.is_integer() => DataType::BigInt(None),
        _ => return None,
    })
}

/// Which tables an expression uses, given the name and the columns of the right one.
fn tables_used(expr: &Expr, table: &Ident, columns: &[String]) -> Uses {
    let is_right = |part: &Expr| match part {
        Expr::CompoundIdentifier(parts) => {
            Some(parts.first()?.value.eq_ignore_ascii_case(&table.value))
        }
        Expr::Identifier(name) => Some(
            name.value.starts_with(HIDDEN)
                || columns.iter().any(|column| column.eq_ignore_ascii_case(&name.value)),
        ),
        _ => None,
    };
    let uses = |side: bool| has(expr, |part| is_right(part) == Some(side));
    match (uses(false), uses(true)) {
        (false, false) => Uses::Neither,
        (true, false) => Uses::Left,
        (false, true) => Uses::Right,
        (true, true) => Uses::Both,
    }
}

fn invalid_condition() -> Error {
    Error::sql(
        "ASOF JOIN requires exactly one inequality that compares an expression over one table with an expression over the other",
    )
    .hint("use ASOF JOIN u ON t.key = u.key AND t.time >= u.time")
}
