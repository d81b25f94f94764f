//! The parts that definitions are built from. They borrow their operands, because a definition may
//! use an argument several times.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, CeilFloorKind, DataType, DateTimeField, DictionaryField,
    ExactNumberInfo, Expr, Ident, Subscript,
};

use crate::ast::build;
pub(super) use crate::ast::build::{boolean, minus_one, null, number, text};
use crate::desugar::BY_TYPE;

/// The parameter of the lambdas in definitions. No argument can mention it.
const ITEM: &str = "swath_item";

pub(super) fn call<const N: usize>(name: &str, args: [&Expr; N]) -> Expr {
    build::call(name, args.map(Expr::clone))
}

pub(super) fn binary(left: &Expr, op: BinaryOperator, right: &Expr) -> Expr {
    build::binary(left.clone(), op, right.clone())
}

pub(super) fn cast(value: &Expr, data_type: DataType) -> Expr {
    build::cast(value.clone(), data_type)
}

pub(super) fn bigint(value: &Expr) -> Expr {
    cast(value, DataType::BigInt(None))
}

pub(super) fn double(value: &Expr) -> Expr {
    cast(value, DataType::Double(ExactNumberInfo::None))
}

pub(super) fn varchar(value: &Expr) -> Expr {
    cast(value, DataType::Varchar(None))
}

pub(super) fn floor(value: &Expr) -> Expr {
    let field = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
    Expr::Floor { expr: Box::new(value.clone()), field }
}

pub(super) fn is_known(value: &Expr) -> Expr {
    build::is_not_null(value.clone())
}

pub(super) fn are_known(one: &Expr, other: &Expr) -> Expr {
    build::and(is_known(one), is_known(other))
}

/// `CASE WHEN condition THEN value END`
pub(super) fn when(condition: &Expr, value: &Expr) -> Expr {
    build::case([(condition.clone(), value.clone())], None)
}

/// `CASE WHEN condition THEN value ELSE otherwise END`
pub(super) fn choose(condition: &Expr, value: &Expr, otherwise: &Expr) -> Expr {
    build::case([(condition.clone(), value.clone())], Some(otherwise.clone()))
}

/// `then` if `value` has a type of this kind, and else `otherwise`; see [`BY_TYPE`].
pub(super) fn by_type(value: &Expr, kind: &str, then: &Expr, otherwise: &Expr) -> Expr {
    call(BY_TYPE, [value, &text(kind), then, otherwise])
}

/// `value[index]`
pub(super) fn subscript(value: &Expr, index: &Expr) -> Expr {
    access(value, Subscript::Index { index: index.clone() })
}

/// `list[1:0]`, which is empty and has the type of the list.
pub(super) fn empty_slice(list: &Expr) -> Expr {
    let lower_bound = Some(number(1));
    access(list, Subscript::Slice { lower_bound, upper_bound: Some(number(0)), stride: None })
}

fn access(value: &Expr, subscript: Subscript) -> Expr {
    let access_chain = vec![AccessExpr::Subscript(subscript)];
    Expr::CompoundFieldAccess { root: Box::new(value.clone()), access_chain }
}

/// `{'name': value, ..}`
pub(super) fn record<const N: usize>(fields: [(&str, &Expr); N]) -> Expr {
    let field = |(name, value): (&str, &Expr)| DictionaryField {
        key: Ident::with_quote('\'', name),
        value: Box::new(value.clone()),
    };
    Expr::Dictionary(fields.map(field).into())
}

/// `value['name']`
pub(super) fn field(value: &Expr, name: &str) -> Expr {
    subscript(value, &text(name))
}

/// The list of what `change` makes of each item of a list.
pub(super) fn transform(list: &Expr, change: impl FnOnce(&Expr) -> Expr) -> Expr {
    call("list_transform", [list, &build::lambda(ITEM, change(&build::identifier(ITEM)))])
}

pub(super) fn without_nulls(list: &Expr) -> Expr {
    call("array_filter", [list, &build::lambda(ITEM, is_known(&build::identifier(ITEM)))])
}
