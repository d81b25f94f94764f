//! Prints physical expressions as SQL, from their trees.
//!
//! A column is printed as what [`super::columns`] says of it, and never by its name in the plan,
//! which DataFusion derives from the internal form of an expression.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, DynamicFilterPhysicalExpr, InListExpr, IsNotNullExpr,
    IsNullExpr, LambdaExpr, LambdaVariable, LikeExpr, Literal, NegativeExpr, NotExpr, TryCastExpr,
    UnKnownColumn,
};
use datafusion::physical_expr::scalar_subquery::ScalarSubqueryExpr;
use datafusion::physical_expr::{HigherOrderFunctionExpr, PhysicalSortExpr, ScalarFunctionExpr};
use datafusion::physical_plan::joins::HashTableLookupExpr;
use swath_common::sql_type::sql_type_name;

use super::{call, literal, names};
use crate::Expr;
use crate::expr::cancelable::CancelableExpr;
use crate::hash_join::KeyFilterExpr;

/// Longer expressions are cut off. A column that stands for its expression can double the length of
/// the text at each projection.
const LEN_MAX_BYTES: usize = 1_000;

/// How tightly the outermost operator of an expression binds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    Or,
    And,
    Not,
    Comparison,
    /// `||`, and the operators on bits, lists and patterns.
    Other,
    Sum,
    Product,
    Sign,
    /// A name, a literal or a call.
    Atom,
}

/// An expression as SQL.
#[derive(Debug, Clone, PartialEq)]
pub struct Sql {
    text: Arc<str>,
    precedence: Precedence,
}

impl Sql {
    pub(super) fn new(mut text: String, precedence: Precedence) -> Self {
        if text.len() > LEN_MAX_BYTES {
            text.truncate(text.floor_char_boundary(LEN_MAX_BYTES));
            text.push('…');
        }
        Sql { text: text.into(), precedence }
    }

    pub(super) fn atom(text: impl Into<String>) -> Self {
        Sql::new(text.into(), Precedence::Atom)
    }

    pub(super) fn call(name: &str, args: &[Sql]) -> Self {
        Sql::atom(format!("{name}({})", list(args)))
    }

    pub(super) fn cast(keyword: &str, value: &Sql, type_name: &str) -> Self {
        Sql::atom(format!("{keyword}({value} AS {type_name})"))
    }

    /// Applies an operator that associates to the left.
    pub(super) fn binary(&self, symbol: &str, precedence: Precedence, right: &Sql) -> Self {
        let is_associative = matches!(precedence, Precedence::And | Precedence::Or);
        let left = match precedence {
            Precedence::Comparison => self.above(precedence),
            _ => self.at_least(precedence),
        };
        let right =
            if is_associative { right.at_least(precedence) } else { right.above(precedence) };
        Sql::new(format!("{left} {symbol} {right}"), precedence)
    }

    pub(super) fn negative(&self) -> Self {
        Sql::new(format!("-{}", self.above(Precedence::Sign)), Precedence::Sign)
    }

    /// Appends a test such as `IS NULL`.
    fn tested(&self, test: &str) -> Self {
        Sql::new(format!("{} {test}", self.above(Precedence::Comparison)), Precedence::Comparison)
    }

    /// The text, in parentheses if it binds less tightly than `precedence`.
    pub(super) fn at_least(&self, precedence: Precedence) -> String {
        if self.precedence >= precedence { self.to_string() } else { format!("({self})") }
    }

    fn above(&self, precedence: Precedence) -> String {
        if self.precedence > precedence { self.to_string() } else { format!("({self})") }
    }
}

impl fmt::Display for Sql {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Separates items by commas.
pub(super) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

pub(super) fn conjunction(conditions: impl IntoIterator<Item = Sql>) -> Option<Sql> {
    conditions.into_iter().reduce(|left, right| left.binary("AND", Precedence::And, &right))
}

/// Prints a sort order as in ORDER BY.
pub(super) fn order<'a>(
    keys: impl IntoIterator<Item = &'a PhysicalSortExpr>,
    columns: &[Sql],
) -> String {
    list(keys.into_iter().map(|key| {
        let nulls = if key.options.nulls_first { " NULLS FIRST" } else { "" };
        let direction = if key.options.descending { " DESC" } else { "" };
        format!("{}{direction}{nulls}", print(&key.expr, columns))
    }))
}

pub(super) fn print_all<'a>(
    exprs: impl IntoIterator<Item = &'a Expr>,
    columns: &[Sql],
) -> Vec<Sql> {
    exprs.into_iter().map(|expr| print(expr, columns)).collect()
}

/// Prints an expression over these input columns. Without any, a column has its stored name.
pub(super) fn print(expr: &Expr, columns: &[Sql]) -> Sql {
    let expr = skip_wrappers(expr);
    let operand = |expr: &Expr| print(expr, columns);
    if let Some(column) = expr.downcast_ref::<Column>() {
        columns.get(column.index()).cloned().unwrap_or_else(|| names::stored(column.name()))
    } else if let Some(literal) = expr.downcast_ref::<Literal>() {
        literal::print(literal.value())
    } else if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        let (symbol, precedence) = describe_operator(*binary.op());
        operand(binary.left()).binary(&symbol, precedence, &operand(binary.right()))
    } else if let Some(function) = expr.downcast_ref::<ScalarFunctionExpr>() {
        call::scalar(function, columns)
    } else if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        print_cast("CAST", operand(cast.expr()), cast.cast_type())
    } else if let Some(cast) = expr.downcast_ref::<TryCastExpr>() {
        print_cast("TRY_CAST", operand(cast.expr()), cast.cast_type())
    } else if let Some(not) = expr.downcast_ref::<NotExpr>() {
        Sql::new(format!("NOT {}", operand(not.arg()).at_least(Precedence::Not)), Precedence::Not)
    } else if let Some(negative) = expr.downcast_ref::<NegativeExpr>() {
        operand(negative.arg()).negative()
    } else if let Some(test) = expr.downcast_ref::<IsNullExpr>() {
        operand(test.arg()).tested("IS NULL")
    } else if let Some(test) = expr.downcast_ref::<IsNotNullExpr>() {
        operand(test.arg()).tested("IS NOT NULL")
    } else if let Some(test) = expr.downcast_ref::<InListExpr>() {
        let not = if test.negated() { "NOT " } else { "" };
        operand(test.expr()).tested(&format!("{not}IN ({})", list(print_all(test.list(), columns))))
    } else if let Some(like) = expr.downcast_ref::<LikeExpr>() {
        let not = if like.negated() { "NOT " } else { "" };
        let symbol = format!("{not}{}", if like.case_insensitive() { "ILIKE" } else { "LIKE" });
        operand(like.expr()).binary(&symbol, Precedence::Comparison, &operand(like.pattern()))
    } else if let Some(case) = expr.downcast_ref::<CaseExpr>() {
        print_case(case, columns)
    } else if let Some(function) = expr.downcast_ref::<HigherOrderFunctionExpr>() {
        Sql::call(names::function(function.name()), &print_all(function.args(), columns))
    } else if let Some(lambda) = expr.downcast_ref::<LambdaExpr>() {
        let parameters = list(lambda.params().iter().map(|name| names::stored(name)));
        Sql::new(format!("lambda {parameters}: {}", operand(lambda.body())), Precedence::Or)
    } else if let Some(variable) = expr.downcast_ref::<LambdaVariable>() {
        names::stored(variable.name())
    } else if let Some(column) = expr.downcast_ref::<UnKnownColumn>() {
        names::stored(column.name())
    } else if let Some(filter) = expr.downcast_ref::<DynamicFilterPhysicalExpr>() {
        filter.current().map_or_else(|_| Sql::atom("true"), |current| operand(&current))
    } else if expr.is::<ScalarSubqueryExpr>() {
        Sql::atom("(scalar subquery)")
    } else if expr.is::<KeyFilterExpr>() || expr.is::<HashTableLookupExpr>() {
        match &print_all(expr.children(), columns)[..] {
            [key] => key.tested("IN (join keys)"),
            keys => Sql::call("", keys).tested("IN (join keys)"),
        }
    } else {
        // Such as the hash by which a partitioned join chooses its filter.
        Sql::call("expression", &print_all(expr.children(), columns))
    }
}

/// The expression that is left without the wrappers that only evaluate it in another way.
pub(super) fn skip_wrappers(mut expr: &Expr) -> &Expr {
    while crate::expr::is_wrapper(expr) || expr.is::<CancelableExpr>() {
        expr = expr.children()[0];
    }
    expr
}

/// A cast to a dictionary changes only the encoding, for which SQL has no type.
fn print_cast(keyword: &str, value: Sql, target: &DataType) -> Sql {
    match target {
        DataType::Dictionary(..) => value,
        _ => Sql::cast(keyword, &value, &sql_type_name(target)),
    }
}

fn print_case(case: &CaseExpr, columns: &[Sql]) -> Sql {
    let mut words = vec!["CASE".to_string()];
    words.extend(case.expr().map(|operand| print(operand, columns).to_string()));
    for (condition, result) in case.when_then_expr() {
        words.push(format!("WHEN {} THEN {}", print(condition, columns), print(result, columns)));
    }
    words.extend(case.else_expr().map(|result| format!("ELSE {}", print(result, columns))));
    Sql::atom(words.join(" ") + " END")
}

fn describe_operator(operator: Operator) -> (String, Precedence) {
    use Operator::*;
    let (symbol, precedence) = match operator {
        Or => ("OR", Precedence::Or),
        And => ("AND", Precedence::And),
        NotEq => ("<>", Precedence::Comparison),
        LikeMatch => ("LIKE", Precedence::Comparison),
        ILikeMatch => ("ILIKE", Precedence::Comparison),
        NotLikeMatch => ("NOT LIKE", Precedence::Comparison),
        NotILikeMatch => ("NOT ILIKE", Precedence::Comparison),
        Eq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom => {
            return (operator.to_string(), Precedence::Comparison);
        }
        Plus | Minus => return (operator.to_string(), Precedence::Sum),
        Multiply | Divide | Modulo => return (operator.to_string(), Precedence::Product),
        _ => return (operator.to_string(), Precedence::Other),
    };
    (symbol.to_string(), precedence)
}
