//! The implicit casts of the arguments of a function.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, ScalarUDF, cast};
use swath_common::time_zone::is_utc;
use swath_functions::cast::common_type::Context;
use swath_functions::datetime::{self, units};
use swath_functions::errors::wrong_argument_type;
use swath_functions::registry::{Parameter, Property, generic_parameters, has_property};

use super::json::read_variants;
use super::unify::{Operand, narrow_nullif_literal};
use crate::binder::plans::{contains, is_aggregate, is_unnest};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::assignment::check_assignment;
use crate::types::implicit_casts;

impl Binder<'_> {
    /// A call, with the implicit casts that its signature needs.
    pub(in crate::binder) fn call_with_casts(
        &self,
        mut function: Arc<ScalarUDF>,
        mut args: Vec<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let name = function.name();
        read_variants(name, &mut args, scope);
        if has_property(name, Property::TakesScalars)
            && let Some(nested) =
                args.iter().filter_map(|it| scope.type_of(it).ok()).find(DataType::is_nested)
        {
            return Err(wrong_argument_type(name, "scalar arguments", &nested).into());
        }
        if name == "nvl" && args.len() == 2 {
            // Unlike `coalesce`, it accepts a label beside dates or booleans.
            self.unify(&mut args, Context::Branches, "`nvl`", scope)?;
            function = self.state.udf("coalesce")?;
        } else if name == "make_array" {
            self.unify(&mut args, Context::Arguments, "the list", scope)?;
            replace_untyped_columns(&mut args, scope);
        } else if name == "date_bin" && args.len() == 3 {
            self.align_zones(&mut args[1..], scope);
        } else if has_property(name, Property::UnifiesArguments) {
            if name == "nullif" {
                if let Some(value) = self.nullify_field(&args, scope)? {
                    return Ok(value);
                }
                narrow_nullif_literal(&mut args, scope)?;
            }
            self.unify(&mut args, Context::Arguments, &format!("`{name}`"), scope)?;
        } else {
            self.unify_with_items(name, &mut args, scope)?;
        }
        let (schema, zone) = (scope.schema(), self.time_zone());
        if let Some(other) = units::cast_time_arguments(function.name(), &mut args, schema, zone) {
            function = self.state.udf(other)?;
        }
        implicit_casts::match_signature(function.as_ref(), &mut args, scope.schema())?;
        Ok(self.in_session_zone(ScalarFunction::new_udf(function, args), scope))
    }

    pub(super) fn with_casts(&self, planned: Expr, scope: &Scope<'_>) -> Result<Expr> {
        match planned {
            Expr::ScalarFunction(ScalarFunction { mut func, mut args }) => {
                // The planners of operators call DataFusion's functions, not our corrected ones.
                if matches!(func.name(), "array_append" | "array_prepend" | "array_slice") {
                    func = self.state.udf(func.name())?;
                }
                implicit_casts::decode_arguments(func.name(), &mut args, scope.schema());
                self.call_with_casts(func, args, scope)
            }
            other => Ok(other),
        }
    }

    /// Gives one type to the items of the lists of a call and to the arguments that stand for
    /// items.
    pub(in crate::binder) fn unify_with_items(
        &self,
        name: &str,
        args: &mut [Expr],
        scope: &Scope<'_>,
    ) -> Result<()> {
        if has_property(name, Property::NeedsDefaultListField) {
            args.iter_mut().for_each(|list| rename_item_fields(list, scope));
        }
        let parameters = generic_parameters(name).zip(args.iter()).enumerate();
        let (positions, mut operands): (Vec<usize>, Vec<Operand>) = parameters
            .filter_map(|(position, (parameter, arg))| match parameter {
                Parameter::List => Some((position, Operand::items(arg.clone(), scope))),
                Parameter::Item => Some((position, Operand::new(arg.clone(), scope))),
                Parameter::Other => None,
            })
            .unzip();
        // Lists of different depths can be concatenated.
        let is_list = |operand: &Operand| operand.data_type.is_list();
        if name == "array_concat" && operands.iter().any(is_list) && !operands.iter().all(is_list) {
            return Ok(());
        }
        let context = match has_property(name, Property::SearchesList) {
            true => Context::Comparison,
            false => Context::Arguments,
        };
        if operands.len() > 1 {
            self.unify_operands(&mut operands, context, &format!("`{name}`"), &scope.plans())?;
            positions.into_iter().zip(operands).for_each(|(at, operand)| args[at] = operand.value);
        }
        Ok(())
    }

    /// Beside a TIMESTAMPTZ, a point in time without a zone is a local time of the session.
    pub(super) fn align_zones(&self, times: &mut [Expr], scope: &Scope<'_>) {
        if times.iter().any(|it| matches!(scope.type_of(it), Ok(DataType::Timestamp(_, Some(_))))) {
            let (schema, zone) = (scope.schema(), self.time_zone());
            times.iter_mut().for_each(|time| units::cast_to_instant(time, schema, zone));
        }
    }

    /// The functions that make an instant in a given zone. Like any TIMESTAMPTZ, their result is
    /// seen in the session time zone.
    fn in_session_zone(&self, call: ScalarFunction, scope: &Scope<'_>) -> Expr {
        let call = match (call.func.name(), &call.args[..]) {
            ("at_time_zone", [_, zone]) if zone.as_literal().is_none() => {
                datetime::at_row_zone().call(call.args)
            }
            ("at_time_zone" | "strptime" | "try_strptime", _) => Expr::ScalarFunction(call),
            ("now" | "current_time", _) => {
                return units::coarsen_start_time(Expr::ScalarFunction(call), scope.schema());
            }
            _ => return Expr::ScalarFunction(call),
        };
        let zone = self.time_zone();
        match scope.type_of(&call) {
            Ok(DataType::Timestamp(unit, Some(result_zone)))
                if *result_zone != *zone && !(is_utc(&result_zone) && is_utc(zone)) =>
            {
                cast(call, DataType::Timestamp(unit, Some(zone.into())))
            }
            _ => call,
        }
    }
}

/// The value of the marker [`ASSIGNED`](crate::parser::markers::ASSIGNED), if its column
/// accepts it.
pub(super) fn check_assigned(args: Vec<Expr>, scope: &Scope<'_>) -> Result<Expr> {
    if let [value, column, name] = &args[..] {
        let name = implicit_casts::string_literal(name).unwrap_or_default();
        check_assignment(&scope.type_of(value)?, &Field::new(name, scope.type_of(column)?, true))?;
    }
    Ok(args.into_iter().next().unwrap_or_default())
}

/// DataFusion's `make_array` returns one row for a whole batch if no item has a type.
fn replace_untyped_columns(items: &mut [Expr], scope: &Scope<'_>) {
    for item in items {
        let shapes_rows = contains(item, |part| is_aggregate(part) || is_unnest(part));
        if item.as_literal().is_none()
            && !shapes_rows
            && scope.type_of(item).is_ok_and(|it| it.is_null())
            && !contains(item, |part| matches!(part, Expr::Placeholder(_)))
        {
            *item = Expr::default();
        }
    }
}

/// Gives the fields of a list and of the lists in it Arrow's default name. In Parquet it is
/// `element`.
fn rename_item_fields(list: &mut Expr, scope: &Scope<'_>) {
    fn renamed(list_type: &DataType) -> DataType {
        match list_type {
            DataType::List(item) => DataType::new_list(renamed(item.data_type()), true),
            other => other.clone(),
        }
    }
    if let Ok(list_type) = scope.type_of(list)
        && renamed(&list_type) != list_type
    {
        *list = implicit_casts::cast_implicitly(std::mem::take(list), renamed(&list_type));
    }
}
