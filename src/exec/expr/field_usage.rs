//! Finds the struct fields that expressions use of each column, also through lists and lambdas.
//!
//! Invariant: an expression that is not known here uses all of its arguments.

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::physical_expr::expressions::{
    CastExpr, Column, IsNotNullExpr, IsNullExpr, LambdaExpr, LambdaVariable, Literal,
};
use datafusion::physical_expr::{HigherOrderFunctionExpr, ScalarFunctionExpr};
use swath_common::nested_types::list_item;
use swath_common::units::STRUCT_FIELD;
use swath_formats::parquet::decode::Usage;

use super::kernel::KernelExpr;
use crate::Expr;

/// The value and the names in `value.a.b`. A name may also be the key of a map.
pub(crate) fn field_access(expr: &Expr) -> Option<(&Expr, Vec<&str>)> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    let is_access = matches!(call.name(), STRUCT_FIELD | "get_field");
    let (value, names) = call.args().split_first().filter(|_| is_access)?;
    let names = names.iter().map(|name| name.downcast_ref::<Literal>()?.value().try_as_str()?);
    Some((value, names.collect::<Option<_>>()?))
}

/// What the expressions that were added use of the columns of a schema.
pub struct FieldUsage<'a> {
    schema: &'a Schema,
    pub columns: Vec<Usage>,
    /// The parameters of the enclosing lambdas that represent list elements.
    parameters: Vec<(String, Usage)>,
}

impl<'a> FieldUsage<'a> {
    pub fn new(schema: &'a Schema) -> Self {
        let columns = vec![Usage::no_fields(); schema.fields().len()];
        FieldUsage { schema, columns, parameters: Vec::new() }
    }

    /// Adds expressions whose whole results are used.
    pub fn add_all<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) {
        exprs.into_iter().for_each(|expr| self.add(expr, &Usage::All));
    }

    /// Adds an expression, with the usage of its result.
    pub fn add(&mut self, expr: &Expr, usage: &Usage) {
        if let Some(column) = expr.downcast_ref::<Column>() {
            self.columns[column.index()].add(usage);
        } else if let Some(variable) = expr.downcast_ref::<LambdaVariable>() {
            let mut parameters = self.parameters.iter_mut();
            if let Some((_, known)) = parameters.rfind(|it| it.0 == variable.name()) {
                known.add(usage);
            }
        } else if self.add_list_lambda(expr, usage).is_none() {
            let mut children = expr.children().into_iter();
            if let Some(first) = children.next() {
                self.add(first, &self.usage_of_first_child(expr, usage));
            }
            self.add_all(children);
        }
    }

    fn usage_of_first_child(&self, expr: &Expr, usage: &Usage) -> Usage {
        if let Some((_, names)) = field_access(expr) {
            let nest = |inner: Usage, name: &str| Usage::Fields([(name.to_string(), inner)].into());
            return names.into_iter().rfold(usage.clone(), nest);
        }
        if let Some(cast) = expr.downcast_ref::<CastExpr>()
            && let to @ DataType::Struct(_) = element_type(cast.cast_type())
            && cast.expr().data_type(self.schema).is_ok_and(|from| element_type(&from) == to)
        {
            return usage.clone();
        }
        match expr.downcast_ref::<ScalarFunctionExpr>().map(ScalarFunctionExpr::name) {
            Some("array_element" | "array_slice" | "array_reverse" | "flatten") => usage.clone(),
            Some("array_length" | "cardinality") => Usage::no_fields(),
            _ if expr.is::<KernelExpr>() => usage.clone(),
            _ if expr.is::<IsNullExpr>() || expr.is::<IsNotNullExpr>() => Usage::no_fields(),
            _ => Usage::All,
        }
    }

    /// `None`, with nothing added, unless the expression maps or filters a list.
    fn add_list_lambda(&mut self, expr: &Expr, usage: &Usage) -> Option<()> {
        let call = expr.downcast_ref::<HigherOrderFunctionExpr>()?;
        let [list, lambda] = call.args() else { return None };
        let lambda = lambda.downcast_ref::<LambdaExpr>()?;
        let (of_body, of_element) = match call.name() {
            "array_transform" => (usage, Usage::no_fields()),
            "array_filter" => (&Usage::All, usage.clone()),
            _ => return None,
        };
        self.parameters.push((lambda.params().first()?.clone(), of_element));
        self.add(lambda.body(), of_body);
        self.parameters.pop().map(|(_, of_element)| self.add(list, &of_element))
    }
}

/// The type within any number of lists.
fn element_type(data_type: &DataType) -> &DataType {
    list_item(data_type).map_or(data_type, |item| element_type(item.data_type()))
}
