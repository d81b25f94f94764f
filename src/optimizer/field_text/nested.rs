//! The text of structs and maps. It has their shape, with strings for the fields that have text and
//! the values of the others: that of `{a: price, b: 1}` is `{a: text_price, b: 1}`.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::{Expr, ExprSchemable, lit};
use swath_common::nested_types::{fields_of, list_item};
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_functions::list::lookup;
use swath_functions::registry::{Property, has_property};
use swath_plan::field_text::{Nesting, with_strings_of};

use super::Rewriter;
use super::expr::replace_arguments;

impl Rewriter<'_> {
    pub(super) fn text_of_nested(
        &self,
        expr: &Expr,
        nesting: Nesting<'_>,
        schema: &DFSchema,
    ) -> Option<Expr> {
        let values = match &nesting {
            Nesting::Builds(fields) => fields.clone(),
            Nesting::LooksUp(value, _) | Nesting::Returns(value, _) => vec![*value],
            Nesting::Combines(structs) => structs.iter().collect(),
            Nesting::Applies(list, it) => return self.text_of_lambda(expr, *list, it, schema),
        };
        let text = Vec::from_iter(values.iter().map(|value| self.text_of(value, schema)));
        if text.iter().all(Option::is_none) {
            return None;
        }
        let pairs = text.into_iter().zip(&values);
        let mut text = Vec::from_iter(pairs.map(|(it, own)| it.unwrap_or_else(|| (*own).clone())));
        let keys_of = |map: &Expr| self.call("map_keys", vec![map.clone()]);
        let with_keys = |keys: Expr, map: &Expr| {
            self.call("map", vec![keys, self.call("map_values", vec![map.clone()])?])
        };
        // A key is found by its value.
        if matches!(nesting, Nesting::LooksUp(..))
            && let DataType::Map(entry, _) = values[0].get_type(schema).ok()?
            && !fields_of(entry.data_type()).first()?.data_type().is_string()
        {
            text[0] = with_keys(keys_of(values[0])?, &text[0])?;
        }
        let text = match expr {
            Expr::AggregateFunction(call) => {
                with_keys(self.text_of_aggregate(call.clone(), "histogram", text.pop()?)?, expr)?
            }
            // The histogram of a list.
            Expr::ScalarFunction(call) if has_property(call.name(), Property::SortsItems) => {
                let args = vec![keys_of(expr)?, values[0].clone(), text.pop()?];
                with_keys(lookup::function().call(args), expr)?
            }
            Expr::ScalarFunction(call) => replace_arguments(call, &values, &text),
            _ => return None,
        };
        let (own, found) = (expr.get_type(schema).ok()?, text.get_type(schema).ok()?);
        (with_strings_of(&own, &found) != with_strings_of(&own, &own)).then_some(text)
    }

    /// If the list has text, the lambda gets each item together with its text.
    fn text_of_lambda(
        &self,
        expr: &Expr,
        list: Option<&Expr>,
        lambda: &Lambda,
        schema: &DFSchema,
    ) -> Option<Expr> {
        let Expr::HigherOrderFunction(call) = expr else { return None };
        let (mut args, mut body) = (Vec::from_iter(list.cloned()), Expr::clone(&lambda.body));
        if let Some(text) = list.and_then(|list| self.text_of(list, schema)) {
            args = vec![self.call("arrays_zip", vec![args.pop()?, text])?];
            let (name, pairs) = (lambda.params.first()?, args[0].get_type(schema).ok()?);
            let field = Arc::new(list_item(&pairs)?.as_ref().clone().with_name(name));
            let part = |idx: usize| {
                let pair = LambdaVariable::new(name.clone(), Some(Arc::clone(&field)));
                let part = fields_of(field.data_type()).get(idx)?.name();
                self.call("get_field", vec![Expr::LambdaVariable(pair), lit(part)])
            };
            let item = annotation::with_text(part(0)?, part(1)?);
            let replaced = body.transform_up(|part| match part {
                Expr::LambdaVariable(it) if it.name == *name => Ok(Transformed::yes(item.clone())),
                other => Ok(Transformed::no(other)),
            });
            body = replaced.ok()?.data;
        }
        args.push(Expr::Lambda(Lambda::new(lambda.params.clone(), self.text_of(&body, schema)?)));
        Some(Expr::HigherOrderFunction(HigherOrderFunction::new(Arc::clone(&call.func), args)))
    }
}
