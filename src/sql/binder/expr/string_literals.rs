//! String literals that are used as lists or as BLOB values.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use crate::common::error::Error;
use crate::sql::binder::scope::Scope;
use crate::sql::binder::{Binder, Result};
use crate::sql::types::implicit_casts::{is_null_literal, string_literal, type_operand};
use crate::sql::types::postgres_literals::{array_elements, read_bytea};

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
            Some(Ok(own)) if is_array && own.is_list() || has_escapes && own.is_binary() => {
                cast(read_bytea(value, &own, scope.schema(), self.state.config())?, own)
            }
            _ => value,
        })
    }

    /// [`Self::cast_beside`] for the literals among values that need one type.
    pub(super) fn cast_among(&self, values: &mut [Expr], scope: &Scope<'_>) -> Result<()> {
        let has_type = |value: &Expr| string_literal(value).is_none() && !is_null_literal(value);
        let Some(typed) = values.iter().position(has_type) else { return Ok(()) };
        for idx in (0..values.len()).filter(|idx| *idx != typed) {
            let value = std::mem::take(&mut values[idx]);
            values[idx] = self.cast_beside(value, &values[typed], true, scope)?;
        }
        Ok(())
    }

    /// `value op ANY ('{..}')`, or ALL. Each element is compared as a literal of its own, because a
    /// cast to the type of the value could round it.
    pub(super) fn compare_with_elements(
        &self,
        value: Expr,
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
        let is_decimal = scope.type_of(&value).is_ok_and(|own| own.is_decimal());
        let elements = elements.into_iter().map(|text| {
            let mut element = text.map_or(lit(ScalarValue::Null), lit);
            if is_decimal {
                type_operand(&mut element, &value, scope.schema());
            }
            element
        });
        if matches!((op, is_all), (BinaryOperator::Eq, false) | (BinaryOperator::NotEq, true)) {
            let list = elements.map(|element| self.cast_compared(element, &value, scope));
            let list = list.collect::<Result<_>>()?;
            return Ok(value.in_list(list, is_all));
        }
        // `true IN (..)` and `false NOT IN (..)` are OR and AND without a deep tree.
        let tests = elements.map(|element| self.apply_operator(value.clone(), op, element, scope));
        Ok(lit(!is_all).in_list(tests.collect::<Result<_>>()?, is_all))
    }
}
