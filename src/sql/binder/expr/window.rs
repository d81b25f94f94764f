//! Calls with an OVER clause. The windows that have a definition have been inlined.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::{
    Expr, SortExpr, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowUDF, cast,
};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_functions::cast::common_type::Context;
use swath_functions::window::general::{GeneralWindow, Positional};
use swath_functions::window::navigation::{Navigation, Options};

use super::call::CallClauses;
use super::json::read_variants;
use super::unsupported_syntax;
use crate::ast::window_call::{WindowCall, classify_window_call};
use crate::binder::plans::{contains, is_unnest, is_window};
use crate::binder::scope::Scope;
use crate::binder::windows::default_frame;
use crate::binder::{Binder, Result};
use crate::desugar::undefined_window;
use crate::types::assignment::check_assignment;
use crate::types::implicit_casts;

impl Binder<'_> {
    pub(super) fn bind_window_call(
        &mut self,
        name: &str,
        call: &ast::Function,
        clauses: &CallClauses<'_>,
        over: &ast::WindowType,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let window = match over {
            ast::WindowType::NamedWindow(name)
            | ast::WindowType::WindowSpec(ast::WindowSpec { window_name: Some(name), .. }) => {
                return Err(undefined_window(name).into());
            }
            ast::WindowType::WindowSpec(window) if call.within_group.is_empty() => window,
            _ => return Err(unsupported_syntax(call)),
        };
        let aggregate = self.state.aggregate_functions().get(name);
        let (mut bound, frame) =
            match classify_window_call(call, window, name, aggregate.is_some())? {
                WindowCall::Standard(frame) => {
                    (self.bind_standard_window_function(name, call, clauses, scope)?, Some(frame))
                }
                WindowCall::General { spec, leading, args } => {
                    let function = GeneralWindow::new(name, aggregate, spec)
                        .ok_or_else(|| self.undefined_function(name, call))?;
                    let mut values = self.bind_exprs(leading.iter().chain(&args), scope)?;
                    read_variants(name, &mut values[leading.len()..], scope);
                    if args.is_empty() && name == "count" {
                        values.push(self.bind_counted_row(call, scope)?);
                    }
                    values
                        .iter_mut()
                        .for_each(|value| implicit_casts::decode(value, scope.schema()));
                    (WindowFunction::new(Arc::new(WindowUDF::from(function)), values), None)
                }
            };
        let params = &mut bound.params;
        params.partition_by = self.bind_exprs(&window.partition_by, scope)?;
        params.partition_by.retain(|key| key.as_literal().is_none());
        params.order_by = self.bind_sort_keys(&window.order_by, scope)?;
        if params.partition_by.is_empty() && params.order_by.is_empty() {
            self.numbers_rows.set(true);
        }
        // A general call gets the whole partition.
        if let Some(frame) = frame {
            params.window_frame = bind_frame(frame.as_ref(), &mut params.order_by, scope)?;
        }
        let keys = params.partition_by.iter().chain(params.order_by.iter().map(|key| &key.expr));
        if params
            .args
            .iter()
            .chain(keys)
            .chain(params.filter.as_deref())
            .any(|operand| contains(operand, |part| is_window(part) || is_unnest(part)))
        {
            return Err(Error::sql(
                "a window function cannot contain another window function or unnest",
            )
            .hint("compute the inner one in a subquery: WITH a AS (SELECT ...) SELECT ...")
            .into());
        }
        Ok(Expr::from(bound))
    }

    /// A call in DataFusion's form, without its window.
    fn bind_standard_window_function(
        &mut self,
        name: &str,
        call: &ast::Function,
        clauses: &CallClauses<'_>,
        scope: &Scope<'_>,
    ) -> Result<WindowFunction> {
        if !clauses.order_by.is_empty() {
            return Err(unsupported_syntax(call));
        }
        // A function that picks a row has a faster form as a window function.
        let aggregate = self
            .state
            .aggregate_functions()
            .get(name)
            .filter(|found| Positional::from_name(found.name()).is_none());
        let mut bound = match (aggregate, self.state.window_functions().get(name)) {
            (Some(function), _) => {
                let mut args = self.bind_aggregate_arguments(function, call, scope)?;
                read_variants(function.name(), &mut args, scope);
                implicit_casts::match_aggregate(function, &mut args, scope.schema())?;
                WindowFunction::new(Arc::clone(function), args)
            }
            (None, Some(function)) => {
                let mut args = self.bind_arguments(call, function.signature(), scope)?;
                if let ("lag" | "lead", [value, _, default]) = (name, &mut args[..]) {
                    if scope.logical_type_of(value).is_some_and(|it| it.has_variant()) {
                        self.unify([&mut *value, &mut *default], Context::Arguments, name, scope)?;
                    }
                    let (found, target) = (scope.type_of(default)?, scope.type_of(value)?);
                    check_assignment(&found, &Field::new(name, target.clone(), true))?;
                    let fits = default.as_literal().is_none_or(|it| it.cast_to(&target).is_ok());
                    if found.is_string()
                        && (target.is_temporal() || self.has_text(value, &scope.plans()))
                        || !fits && found.is_numeric() && target.is_numeric()
                    {
                        self.unify([value, default], Context::Arguments, name, scope)?;
                    } else if found != target && !found.is_null() && !target.is_null() {
                        // DataFusion would truncate a fraction, and ignore the time zone.
                        *default = cast(default.clone(), target);
                    }
                }
                let ignores_nulls = clauses.null_treatment == Some(NullTreatment::IgnoreNulls);
                let function = match Navigation::downcast(function) {
                    Some(plain) => {
                        plain.with_options(Options { ignores_nulls, is_reversed: false })
                    }
                    None => Arc::clone(function),
                };
                WindowFunction::new(function, args)
            }
            (None, None) => return Err(self.undefined_function(name, call)),
        };
        let params = &mut bound.params;
        params.filter = self.bind_filter(call, scope)?;
        (params.distinct, params.null_treatment) = (clauses.is_distinct, clauses.null_treatment);
        Ok(bound)
    }
}

fn bind_frame(
    syntax: Option<&ast::WindowFrame>,
    order: &mut Vec<SortExpr>,
    scope: &Scope<'_>,
) -> Result<WindowFrame> {
    let Some(syntax) = syntax else { return Ok(default_frame(order)) };
    let mut frame = WindowFrame::try_from(syntax.clone())?;
    // Without an order all rows are peers, so a RANGE without offsets is the whole partition.
    let has_offset = [&frame.start_bound, &frame.end_bound]
        .into_iter()
        .any(|bound| !bound.is_unbounded() && *bound != WindowFrameBound::CurrentRow);
    if frame.units == WindowFrameUnits::Range && !has_offset && order.is_empty() {
        return Ok(default_frame(order));
    }
    frame.regularize_order_bys(order)?;
    if frame.units == WindowFrameUnits::Range && scope.type_of(&order[0].expr)? == DataType::Date32
    {
        // As in `date + 1`, an integer counts days.
        for bound in [&mut frame.start_bound, &mut frame.end_bound] {
            if let WindowFrameBound::Preceding(ScalarValue::Utf8(Some(offset)))
            | WindowFrameBound::Following(ScalarValue::Utf8(Some(offset))) = bound
                && offset.parse::<u32>().is_ok()
            {
                offset.push_str(" days");
            }
        }
    }
    Ok(frame)
}
