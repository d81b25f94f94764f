//! String literals that are used as lists or as BLOB values.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use swath_common::error::Error;

use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::implicit_casts::string_literal;
use crate::types::postgres_literals::{array_elements, read_bytea};

impl Binder<'_> {
    /// Casts an array literal to the list beside it, and a literal with escapes to the BLOB.
    pub(super) fn cast_beside(
        &self,
        value: Expr,
        other: &Expr,
        reads_arrays: bool,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let text = string_literal(&value).unwrap_or_default();
        let (is_array, has_escapes) = (reads_arrays && text.starts_with('{'), text.contains('\\'));
        Ok(match (is_array || has_escapes).then(|| scope.type_of(other)) {
            Some(Ok(target))
                if is_array && target.is_list() || has_escapes && target.is_binary() =>
            {
                cast(read_bytea(value, &target, scope.schema(), self.state.config())?, target)
            }
            _ => value,
        })
    }

    /// `value op ANY ('{..}')`, or ALL. Each element is compared as a literal of its own, because a
    /// cast to the type of the value could round it.
    pub(super) fn compare_with_elements(
        &self,
        mut value: Expr,
        op: &BinaryOperator,
        is_all: bool,
        array: &str,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let elements = array_elements(array).ok_or_else(|| {
            Error::invalid_cast(array, "an array").hint("write it as '{1,2}' or [1, 2]")
        })?;
        if elements.is_empty() {
            // The value stays, because it may be the aggregate that makes the query return one row.
            let test = value.is_null();
            return Ok(if is_all { test.or(lit(true)) } else { test.and(lit(false)) });
        }
        let elements = elements.into_iter().map(|text| text.map_or(lit(ScalarValue::Null), lit));
        if matches!((op, is_all), (BinaryOperator::Eq, false) | (BinaryOperator::NotEq, true)) {
            let mut list: Vec<Expr> = elements.collect();
            self.unify_compared([&mut value].into_iter().chain(&mut list), scope)?;
            return Ok(value.in_list(list, is_all));
        }
        // `true IN (..)` and `false NOT IN (..)` are OR and AND without a deep tree.
        let tests = elements.map(|element| self.apply_operator(value.clone(), op, element, scope));
        Ok(lit(!is_all).in_list(tests.collect::<Result<_>>()?, is_all))
    }
}
