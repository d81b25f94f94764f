//! The order of ENUM and VARIANT values. They are strings, so whatever orders them gets their sort
//! keys instead. The same places use the keys of [`number_strings`].

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_functions::cast::enums::EnumConversion;
use swath_functions::cast::implicit::as_written;
use swath_functions::errors::wrong_argument_type;
use swath_functions::json::arguments::wrong_arguments;
use swath_functions::json::variant;
use swath_functions::registry::{Property, has_property};
use swath_functions::string::number_key;
use swath_functions::window::general::GeneralWindow;

use super::call::positional_arguments;
use super::number_strings;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::implicit_casts::{is_null_literal, string_literal};
use crate::types::logical::{LogicalType, LogicalTypeExt};

/// A value that sorts as this one should.
pub(in crate::binder) fn sortable(mut value: Expr, scope: &Scope<'_>) -> Expr {
    match scope.logical_type_of(&value) {
        Some(logical_type) => to_key(&logical_type, value),
        None => {
            number_strings::use_keys(std::slice::from_mut(&mut value), scope);
            value
        }
    }
}

fn to_key(ordered: &LogicalType, value: Expr) -> Expr {
    ordered.convert_variants(variant::TO_KEY, ordered.convert_enums(EnumConversion::ToKey, value))
}

/// The operands of an inequality. Unless all are of one ENUM or literals, they compare as strings.
pub(super) fn comparable<const N: usize>(mut operands: [Expr; N], scope: &Scope<'_>) -> [Expr; N] {
    // Beside a list, a literal has already been cast.
    let typed = operands.iter().filter(|operand| string_literal(as_written(operand)).is_none());
    let common = LogicalType::common(
        typed.map(|operand| Some(scope.logical_type_of(operand)?.innermost().clone())),
    );
    match common {
        Some(enum_type) => {
            operands.map(|operand| enum_type.convert_enums(EnumConversion::ToKey, operand))
        }
        None => {
            number_strings::use_keys(&mut operands, scope);
            operands
        }
    }
}

/// Makes a call such as `max` work on sort keys. `finish` gets it before its result is converted
/// back.
pub(super) fn in_enum_order(
    mut call: Expr,
    scope: &Scope<'_>,
    finish: impl FnOnce(Expr) -> Result<Expr>,
) -> Result<Expr> {
    let result = scope.logical_type_of(&call).filter(|it| it.has_enum() || it.has_variant());
    let is_general_window =
        matches!(&call, Expr::WindowFunction(call) if GeneralWindow::in_call(call).is_some());
    let (name, args) = match &mut call {
        Expr::ScalarFunction(call) => (call.func.name(), &mut call.args),
        Expr::AggregateFunction(call) => (call.func.name(), &mut call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &mut call.params.args),
        _ => return finish(call),
    };
    let is_enum =
        |arg: &Expr| scope.logical_type_of(arg).is_some_and(|enum_type| enum_type.has_enum());
    if is_general_window && args.iter().any(is_enum) {
        return Err(Error::unsupported(
            "an ENUM in a window call with EXCLUDE, computed bounds or its own ORDER BY",
        )
        .hint("use enum_code(x) for its order, or x::VARCHAR for its label")
        .into());
    }
    if name == "swath_upper_bin" && args.iter().all(is_enum) {
        return Err(Error::unsupported("a histogram with bins of an ENUM")
            .hint("use enum_code(x) for the values, and integers for the bins")
            .into());
    }
    // The arguments of a general window call include its sort keys.
    let orders = [Property::ComparesArguments, Property::SortsItems];
    if !is_general_window && !orders.iter().any(|it| has_property(name, *it)) {
        return finish(call);
    }
    if !is_general_window
        && has_property(name, Property::ComparesArguments)
        && number_strings::use_keys_and_text(args, scope)
    {
        return Ok(number_key::call(number_key::TO_TEXT, finish(call)?));
    }

    for arg in args.iter_mut().filter(|arg| !is_null_literal(arg)) {
        match (has_property(name, Property::UnifiesArguments), &result) {
            (true, Some(common)) => *arg = to_key(common, std::mem::take(arg)),
            (true, None) => {}
            (false, _) => {
                if let Some(logical_type) = scope.logical_type_of(arg) {
                    *arg = to_key(&logical_type, std::mem::take(arg));
                }
            }
        }
    }
    let call = finish(call)?;
    Ok(match result {
        Some(result) => {
            let call = result.convert_variants(variant::FROM_KEY, call);
            result.annotate(result.convert_enums(EnumConversion::FromKey, call))
        }
        None => call,
    })
}

impl Binder<'_> {
    /// `enum_range` and `enum_code`, which depend on the type of their argument.
    pub(super) fn bind_enum_call(
        &mut self,
        name: &str,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let args = self.bind_exprs(positional_arguments(call)?, scope)?;
        let Ok([value]) = <[Expr; 1]>::try_from(args) else {
            return Err(wrong_arguments(&format!("{name}(value)")).into());
        };
        let Some(LogicalType::Enum(labels)) = scope.logical_type_of(&value) else {
            return Err(wrong_argument_type(name, "an ENUM", &scope.type_of(&value)?).into());
        };
        match name {
            "enum_range" => self.call_builtin(
                "make_array",
                labels.iter().map(|label| lit(label.as_str())).collect(),
            ),
            _ => Ok(cast(EnumConversion::ToKey.apply(value, &[], &labels), DataType::Int64)),
        }
    }
}
