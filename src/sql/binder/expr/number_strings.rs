//! The order of numbers that a file keeps as strings, such as `9%`. Whatever orders them gets their
//! sort keys instead, and the strings stay as they are written.
//!
//! ```text
//! ORDER BY share    ORDER BY key(share)
//! share > '10%'     key(share) > key('10%')
//! max(share)        text(max(key_and_text(share)))
//! ```
//!
//! The planner stops a statement that still orders such strings after binding.

use datafusion::logical_expr::Expr;
use swath_common::values::parse::SignedNumber;
use swath_functions::string::number_key::{self, TO_KEY, TO_KEY_AND_TEXT};
use swath_plan::field_text::{Reach, ValueSource, trace};

use crate::binder::scope::Scope;
use crate::locations::fields::has_number_strings;

/// Replaces operands that are ordered among each other by their keys, if all are such numbers.
pub(super) fn use_keys(operands: &mut [Expr], scope: &Scope<'_>) {
    convert_all(TO_KEY, operands, scope);
}

/// The same for the arguments of a call that returns one of them. If this returns true, its result
/// needs [`number_key::TO_TEXT`].
pub(super) fn use_keys_and_text(args: &mut [Expr], scope: &Scope<'_>) -> bool {
    convert_all(TO_KEY_AND_TEXT, args, scope)
}

/// Undoes [`use_keys`].
pub(super) fn remove_key(value: &mut Expr) {
    if let Expr::ScalarFunction(call) = value
        && call.name() == TO_KEY
        && let Some(text) = call.args.pop()
    {
        *value = text;
    }
}

fn convert_all(function: &str, operands: &mut [Expr], scope: &Scope<'_>) -> bool {
    let applies = are_number_strings(operands, scope);
    if applies {
        for operand in operands {
            *operand = number_key::call(function, std::mem::take(operand));
        }
    }
    applies
}

/// Whether the operands come from such columns, and otherwise only from literals that are numbers.
fn are_number_strings(operands: &[Expr], scope: &Scope<'_>) -> bool {
    if !operands.iter().all(|it| scope.type_of(it).is_ok_and(|it| it.is_string())) {
        return false;
    }
    let inputs = scope.plans();
    let mut has_column = false;
    for operand in operands {
        let found = trace(operand, &inputs, &[], Reach::Values);
        if found.is_number_key || !found.sources.iter().all(is_number) {
            return false;
        }
        has_column |= found.sources.iter().any(|it| !matches!(it, ValueSource::Literal(_)));
    }
    has_column && operands.iter().all(|operand| scope.logical_type_of(operand).is_none())
}

fn is_number(source: &ValueSource<'_>) -> bool {
    match source {
        ValueSource::Column(scan, column) => has_number_strings(scan, *column, &[]),
        ValueSource::Part(scan, column, path) => has_number_strings(scan, *column, path),
        ValueSource::Literal(value) => {
            value.is_null() || value.try_as_str().flatten().and_then(SignedNumber::parse).is_some()
        }
        _ => false,
    }
}
