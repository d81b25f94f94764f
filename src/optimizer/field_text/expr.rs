//! The text of expressions. One that chooses among values chooses by value, and has the text of the
//! chosen one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::utils::{base_type, list_ndims};
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{
    AggregateFunction, NullTreatment, ScalarFunction, WindowFunction,
};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, lit};
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_functions::list::lookup;
use swath_functions::registry::{Property, has_property};
use swath_plan::builders::{outer, projected};
use swath_plan::field_text::{
    Nesting, call_parts, passed_operands, printed_operand, with_strings_of,
};
use swath_plan::outer_refs::subquery_from;
use swath_plan::repeatable::is_repeatable;

use super::{Rewriter, common_text_type, convert, text_column};

impl Rewriter<'_> {
    /// Rewrites the casts and the subqueries of an expression.
    pub(super) fn rewrite_expr(
        &mut self,
        expr: Expr,
        schema: &DFSchemaRef,
    ) -> Result<Transformed<Expr>> {
        expr.transform_up(|mut part| {
            // A whole struct or map prints its values, as it does in JSON.
            if let Some(text) = printed_operand(&part).and_then(|it| self.text_of(it, schema))
                && !text.get_type(schema.as_ref()).is_ok_and(|it| base_type(&it).is_nested())
            {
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
            Ok(Transformed::yes(self.pair_with_text(&part).unwrap_or(part)))
        })
    }

    /// A scalar subquery whose evaluations may differ returns its value and its text together.
    fn pair_with_text(&self, expr: &Expr) -> Option<Expr> {
        let (rows, value, text) = self.split_subquery(expr).filter(|it| !is_repeatable(it.0))?;
        let pair = self.call("struct", vec![value.clone(), text])?;
        let pair = Expr::ScalarSubquery(subquery_from(projected(rows.clone(), vec![pair]).ok()?));
        let part = |name: &str| self.call("get_field", vec![pair.clone(), lit(name)]);
        Some(annotation::with_text(part("c0")?, part("c1")?))
    }

    /// The rows of a rewritten scalar subquery, with its value and its text.
    fn split_subquery<'e>(&self, expr: &'e Expr) -> Option<(&'e LogicalPlan, &'e Expr, Expr)> {
        let Expr::ScalarSubquery(subquery) = expr else { return None };
        // This projection has removed the text.
        let LogicalPlan::Projection(result) = subquery.subquery.as_ref() else { return None };
        let [value @ Expr::Column(_)] = &result.expr[..] else { return None };
        Some((result.input.as_ref(), value, self.text_of(value, result.input.schema())?))
    }

    /// `None` if no value of a rewritten expression has text.
    pub(super) fn text_of(&self, expr: &Expr, schema: &DFSchema) -> Option<Expr> {
        if let Some((_, [.., text])) = annotation::parts(expr, annotation::TEXT) {
            let given = text.get_type(schema).ok()?;
            return Some(convert(text.clone(), &with_strings_of(&given, &given), schema));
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
            Expr::ScalarSubquery(_) => {
                let (rows, _, text) = self.split_subquery(expr)?;
                let rows = projected(rows.clone(), vec![text]).ok()?;
                Some(Expr::ScalarSubquery(subquery_from(rows)))
            }
            _ => match Nesting::from_call(expr) {
                Some(nesting) => self.text_of_nested(expr, nesting, schema),
                None => self.text_of_choice(expr, schema),
            },
        }
    }

    fn text_of_choice(&self, expr: &Expr, schema: &DFSchema) -> Option<Expr> {
        let passed = passed_operands(expr);
        let text = Vec::from_iter(passed.iter().map(|value| self.text_of(value, schema)));
        let types = Vec::from_iter(text.iter().flatten().filter_map(|it| it.get_type(schema).ok()));
        if types.is_empty() {
            return None;
        }
        let unify = |(text, value): (Option<Expr>, &&Expr)| {
            let typed = if matches!(expr, Expr::Cast(_)) { expr } else { *value };
            let text = text.unwrap_or_else(|| Expr::clone(value));
            Some(match typed.get_type(schema).ok()? {
                DataType::Null => text,
                own => convert(text, &common_text_type(&own, &types), schema),
            })
        };
        let mut text: Vec<Expr> =
            text.into_iter().zip(&passed).map(unify).collect::<Option<_>>()?;
        let values = Vec::from_iter(passed.iter().copied().cloned());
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
                self.text_of_window(WindowFunction::clone(call), name, text, schema)
            }
            (_, Some(("coalesce" | "nvl", _))) => {
                Some(build_case(None, values.into_iter().map(Expr::is_not_null), text))
            }
            (_, Some(("greatest" | "least" | "nullif", _))) => {
                Some(build_case(Some(Box::new(expr.clone())), values.into_iter(), text))
            }
            (Expr::ScalarFunction(call), Some((name, _))) if !chooses_by_value(name) => {
                Some(replace_arguments(call, &passed, &text))
            }
            _ => {
                let depth = |value: &Expr| value.get_type(schema).map_or(0, |it| list_ndims(&it));
                let concat = |mut lists: Vec<Expr>| {
                    // The new item of `array_replace`.
                    if let [list, item] = &mut lists[..]
                        && depth(item) < depth(list)
                    {
                        *item = self.call("make_array", vec![item.clone()])?;
                    }
                    if lists.len() == 1 { lists.pop() } else { self.call("array_concat", lists) }
                };
                let args = vec![expr.clone(), concat(values)?, concat(text)?];
                Some(lookup::function().call(args)).filter(|it| it.get_type(schema).is_ok())
            }
        }
    }

    /// For a histogram, this is the text of its keys.
    pub(super) fn text_of_aggregate(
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
        if matches!(name, "mode" | "histogram") || call.params.distinct {
            let order = vec![text.clone().sort(true, false)];
            let list = |item| aggregate("array_agg", item, filter.clone(), order.clone());
            let mut wanted = Expr::AggregateFunction(call);
            if name == "histogram" {
                wanted = self.call("map_keys", vec![wanted])?;
            }
            return Some(lookup::function().call(vec![wanted, list(value)?, list(text)?]));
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
        schema: &DFSchema,
    ) -> Option<Expr> {
        let (value, mut text) = (call.params.args.first()?.clone(), text.into_iter());
        if matches!(name, "min" | "max") {
            let pair = self.call("struct", vec![value.clone(), text.next()?])?;
            call.params.args[0] = if_not_null(value, pair);
            return self.call("get_field", vec![Expr::from(call), lit("c1")]);
        }
        if name == "mode" || call.params.distinct {
            let wanted = Expr::from(call.clone());
            let pair = self.call("struct", vec![value.clone(), text.next()?])?;
            call.params.args[0] = if_not_null(value, pair);
            if name == "array_agg" {
                return self.look_up_pairs(wanted, &Expr::from(call), schema);
            }
            // The most frequent spelling may be that of another value.
            let part =
                |name: &str| self.call("get_field", vec![Expr::from(call.clone()), lit(name)]);
            let (is_same, text) = (part("c0")?.eq(wanted.clone()), part("c1")?);
            let printed = convert(wanted, &text.get_type(schema).ok()?, schema);
            return Some(build_case(None, std::iter::once(is_same), vec![text, printed]));
        }
        call.params.args[0] = if_not_null(value, text.next()?);
        if let Some(default) = text.next() {
            call.params.args[2] = default;
        }
        Some(Expr::from(call))
    }

    pub(super) fn call(&self, name: &str, args: Vec<Expr>) -> Option<Expr> {
        Some(self.state.udf(name).ok()?.call(args))
    }
}

/// Whether a function on lists may look at their items, and not only at positions.
fn chooses_by_value(name: &str) -> bool {
    use Property::{EquatesArguments, PicksItem, SortsItems};
    let has = |property| has_property(name, property);
    has(EquatesArguments)
        || has(SortsItems)
        || has(PicksItem) && name != "array_element"
        || matches!(name, "array_union" | "array_compact")
}

/// A call with `new` in place of its arguments `old`.
pub(super) fn replace_arguments(call: &ScalarFunction, old: &[&Expr], new: &[Expr]) -> Expr {
    let args = call.args.iter().map(|arg| {
        old.iter().position(|it| std::ptr::eq(*it, arg)).map_or(arg, |idx| &new[idx]).clone()
    });
    call.func.call(args.collect())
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
