//! The text of expressions. One that chooses among values chooses by value, and has the text of the
//! chosen one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{AggregateFunction, NullTreatment, WindowFunction};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, cast, lit};
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_functions::list::lookup;
use swath_plan::builders::{outer, projected};
use swath_plan::field_text::{call_parts, passed_operands, printed_operand, text_type};
use swath_plan::outer_refs::subquery_from;

use super::{Rewriter, text_column};

impl Rewriter<'_> {
    /// Rewrites the casts and the subqueries of an expression.
    pub(super) fn rewrite_expr(
        &mut self,
        expr: Expr,
        schema: &DFSchemaRef,
    ) -> Result<Transformed<Expr>> {
        expr.transform_up(|mut part| {
            if let Some(text) = printed_operand(&part).and_then(|it| self.text_of(it, schema)) {
                self.reads_text = true;
                return part.map_children(|_| Ok(Transformed::yes(text.clone())));
            }
            let subquery = match &mut part {
                Expr::ScalarSubquery(subquery) => subquery,
                Expr::Exists(test) => &mut test.subquery,
                Expr::InSubquery(test) => &mut test.subquery,
                Expr::SetComparison(test) => &mut test.subquery,
                _ => return Ok(Transformed::no(part)),
            };
            self.outer.push(Arc::clone(schema));
            *subquery = subquery_from(self.rewrite_result(&subquery.subquery)?);
            self.outer.pop();
            Ok(Transformed::yes(part))
        })
    }

    /// The text of a value, or else its standard format.
    pub(super) fn print(&self, value: &Expr, data_type: &DataType, schema: &DFSchema) -> Expr {
        self.text_of(value, schema).unwrap_or_else(|| cast(value.clone(), data_type.clone()))
    }

    /// `None` if no value of a rewritten expression has text.
    pub(super) fn text_of(&self, expr: &Expr, schema: &DFSchema) -> Option<Expr> {
        if let Some((_, [.., text])) = annotation::parts(expr, annotation::TEXT) {
            return Some(cast(text.clone(), DataType::Utf8View));
        }
        match expr {
            Expr::Column(value) => {
                Some(text_column(value)).filter(|text| schema.has_column(text)).map(Expr::Column)
            }
            Expr::OuterReferenceColumn(_, value) => {
                let owner = self.outer.iter().rfind(|owner| owner.has_column(value))?;
                let text = Some(text_column(value)).filter(|text| owner.has_column(text))?;
                outer(&text, owner).ok()
            }
            Expr::ScalarSubquery(subquery) => {
                // This projection has removed the text.
                let LogicalPlan::Projection(result) = subquery.subquery.as_ref() else {
                    return None;
                };
                let [value @ Expr::Column(_)] = &result.expr[..] else { return None };
                let text = self.text_of(value, result.input.schema())?;
                let rows = projected(result.input.as_ref().clone(), vec![text]).ok()?;
                Some(Expr::ScalarSubquery(subquery_from(rows)))
            }
            _ => self.text_of_choice(expr, schema),
        }
    }

    fn text_of_choice(&self, expr: &Expr, schema: &DFSchema) -> Option<Expr> {
        let values = passed_operands(expr);
        let text = Vec::from_iter(values.iter().map(|value| self.text_of(value, schema)));
        let with_text = values[text.iter().position(Option::is_some)?];
        let data_type = text_type(&with_text.get_type(schema).ok()?);
        let or_printed = |(text, value): (Option<Expr>, &&Expr)| {
            text.unwrap_or_else(|| cast(Expr::clone(value), data_type.clone()))
        };
        let mut text = Vec::from_iter(text.into_iter().zip(&values).map(or_printed));
        let values = Vec::from_iter(values.into_iter().cloned());
        match (expr, call_parts(expr)) {
            (Expr::Case(case), _) => {
                let tests = case.when_then_expr.iter().map(|(test, _)| Expr::clone(test));
                Some(build_case(case.expr.clone(), tests, text))
            }
            (_, None) => text.pop(),
            (Expr::AggregateFunction(call), Some((name, _))) => {
                self.text_of_aggregate(call.clone(), name, text.pop()?)
            }
            (Expr::WindowFunction(call), Some((name, _))) => {
                self.text_of_window(WindowFunction::clone(call), name, text)
            }
            (_, Some(("make_array", _))) => self.call("make_array", text),
            (_, Some(("coalesce" | "nvl", _))) => {
                Some(build_case(None, values.into_iter().map(Expr::is_not_null), text))
            }
            (_, Some(("greatest" | "least" | "nullif", _))) => {
                Some(build_case(Some(Box::new(expr.clone())), values.into_iter(), text))
            }
            (_, Some((name @ ("array_element" | "array_slice"), args))) => {
                self.call(name, [&text[..], &args[1..]].concat())
            }
            _ if data_type == DataType::new_list(DataType::Utf8View, true) => {
                let concat = |mut lists: Vec<Expr>| match lists.len() {
                    1 => lists.pop(),
                    _ => self.call("array_concat", lists),
                };
                Some(lookup::function().call(vec![expr.clone(), concat(values)?, concat(text)?]))
            }
            _ => None,
        }
    }

    fn text_of_aggregate(
        &self,
        mut call: AggregateFunction,
        name: &str,
        text: Expr,
    ) -> Option<Expr> {
        let (value, filter) = (call.params.args.first()?.clone(), call.params.filter.clone());
        let aggregate = |name: &str, arg: Expr, filter, order| {
            let function = self.state.udaf(name).ok()?;
            let call = AggregateFunction::new_udf(function, vec![arg], false, filter, order, None);
            Some(Expr::AggregateFunction(call))
        };
        if matches!(name, "min" | "max") {
            let tests = filter.map(|test| *test).into_iter().chain([value.clone().is_not_null()]);
            let order = vec![value.sort(name == "min", false), text.clone().sort(true, false)];
            return aggregate("first_value", text, conjunction(tests).map(Box::new), order);
        }
        if name == "mode" || call.params.distinct {
            let order = vec![text.clone().sort(true, false)];
            let list = |item| aggregate("array_agg", item, filter.clone(), order.clone());
            let args = vec![Expr::AggregateFunction(call), list(value)?, list(text)?];
            return Some(lookup::function().call(args));
        }
        let skips_nulls = call.params.null_treatment == Some(NullTreatment::IgnoreNulls);
        call.params.args[0] = if skips_nulls { if_not_null(value, text) } else { text };
        Some(Expr::AggregateFunction(call))
    }

    /// `text` has that of the first argument, and that of the default of `lag` or `lead`.
    fn text_of_window(
        &self,
        mut call: WindowFunction,
        name: &str,
        text: Vec<Expr>,
    ) -> Option<Expr> {
        let (value, mut text) = (call.params.args.first()?.clone(), text.into_iter());
        if matches!(name, "min" | "max") {
            let pair = self.call("struct", vec![value.clone(), text.next()?])?;
            call.params.args[0] = if_not_null(value, pair);
            return self.call("get_field", vec![Expr::from(call), lit("c1")]);
        }
        if name == "mode" || call.params.distinct {
            return None;
        }
        call.params.args[0] = if_not_null(value, text.next()?);
        if let Some(default) = text.next() {
            call.params.args[2] = default;
        }
        Some(Expr::from(call))
    }

    fn call(&self, name: &str, args: Vec<Expr>) -> Option<Expr> {
        Some(self.state.udf(name).ok()?.call(args))
    }
}

/// A word such as `#N/A` is the text of a NULL value, which must not be chosen for another.
pub(super) fn if_not_null(value: Expr, text: Expr) -> Expr {
    build_case(None, std::iter::once(value.is_not_null()), vec![text])
}

/// A result beyond the last test is that of ELSE.
fn build_case(
    operand: Option<Box<Expr>>,
    tests: impl Iterator<Item = Expr>,
    results: Vec<Expr>,
) -> Expr {
    let mut results = results.into_iter().map(Box::new);
    let branches = tests.map(Box::new).zip(results.by_ref()).collect();
    Expr::Case(Case::new(operand, branches, results.next()))
}
