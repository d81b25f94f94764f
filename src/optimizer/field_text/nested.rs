//! The text of structs and maps. It has their shape, with strings for the fields that have text and
//! the values of the others: that of `{a: price, b: 1}` is `{a: text_price, b: 1}`.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::{Expr, ExprSchemable, lit};
use swath_common::nested_types::{fields_of, list_item};
use swath_common::traverse::Traverse;
use swath_functions::annotation;
use swath_functions::list::higher_order::NAMED;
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
            Nesting::Applies(given, it) => return self.text_of_lambda(expr, given, it, schema),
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

    /// The lambda gets each value that has text together with it.
    fn text_of_lambda(
        &self,
        expr: &Expr,
        operands: &[Expr],
        lambda: &Lambda,
        schema: &DFSchema,
    ) -> Option<Expr> {
        let Expr::HigherOrderFunction(call) = expr else { return None };
        let (mut args, mut body) = (operands.to_vec(), Expr::clone(&lambda.body));
        let pair = if call.name() == NAMED { "struct" } else { "arrays_zip" };
        for (arg, name) in args.iter_mut().zip(&lambda.params) {
            let Some(text) = self.text_of(arg, schema) else { continue };
            *arg = self.call(pair, vec![arg.clone(), text])?;
            let [value, text] = self.split_parameter(name, arg, schema)?;
            let item = annotation::with_text(value, text);
            let replaced = body.transform_up(|part| match part {
                Expr::LambdaVariable(it) if it.name == *name => Ok(Transformed::yes(item.clone())),
                other => Ok(Transformed::no(other)),
            });
            body = replaced.ok()?.data;
        }
        args.push(Expr::Lambda(Lambda::new(lambda.params.clone(), self.text_of(&body, schema)?)));
        Some(Expr::HigherOrderFunction(HigherOrderFunction::new(Arc::clone(&call.func), args)))
    }

    /// The two fields of the parameter of a lambda that gets a pair, or each pair of a list.
    fn split_parameter(&self, name: &str, pairs: &Expr, schema: &DFSchema) -> Option<[Expr; 2]> {
        let (_, given) = pairs.to_field(schema).ok()?;
        let field = list_item(given.data_type()).unwrap_or(&given).as_ref().clone().with_name(name);
        let part = |idx: usize| {
            let pair = LambdaVariable::new(name.to_string(), Some(Arc::new(field.clone())));
            let part = fields_of(field.data_type()).get(idx)?.name();
            self.call("get_field", vec![Expr::LambdaVariable(pair), lit(part)])
        };
        Some([part(0)?, part(1)?])
    }

    /// Finds the text of some values in a list of pairs of a value and its text.
    pub(super) fn look_up_pairs(
        &self,
        wanted: Expr,
        pairs: &Expr,
        schema: &DFSchema,
    ) -> Option<Expr> {
        const PAIR: &str = "swath_pair";
        let transform = self.state.higher_order_function("array_transform").ok()?;
        let [values, text] = self.split_parameter(PAIR, pairs, schema)?.map(|part| {
            let args = vec![pairs.clone(), Expr::Lambda(Lambda::new(vec![PAIR.to_string()], part))];
            Expr::HigherOrderFunction(HigherOrderFunction::new(Arc::clone(&transform), args))
        });
        Some(lookup::function().call(vec![wanted, values, text]))
    }
}
