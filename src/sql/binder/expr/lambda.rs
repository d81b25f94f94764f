//! Calls of functions that take lambdas. The function derives the types of the parameters from its
//! other arguments, and possibly from the results of the lambdas.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::type_coercion::functions::value_fields_with_higher_order_udf;
use datafusion::logical_expr::{
    Expr, ExprSchemable, HigherOrderUDF, LambdaParametersProgress, ValueOrLambda,
};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_functions::list::higher_order::NAMED;

use super::call::positional_arguments;
use crate::binder::identifiers::normalize;
use crate::binder::relation::unique_name;
use crate::binder::scope::{Parameter, Scope};
use crate::binder::{Binder, Result, error_at};
use crate::types::logical::{LogicalType, LogicalTypes};

const REDUCE: &str = "list_reduce";

impl Binder<'_> {
    pub(super) fn bind_higher_order_call(
        &mut self,
        function: &Arc<HigherOrderUDF>,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let (mut args, mut fields, mut lambdas) = (Vec::new(), Vec::new(), Vec::new());
        for (position, argument) in positional_arguments(call)?.into_iter().enumerate() {
            if let ast::Expr::Lambda(lambda) = argument {
                lambdas.push((position, lambda));
                args.push(Expr::default());
                fields.push(ValueOrLambda::Lambda(None));
            } else {
                args.push(self.bind_expr(argument, scope)?);
                fields.push(ValueOrLambda::Value(args[position].to_field(scope.schema())?.1));
            }
        }
        let mut fields = value_fields_with_higher_order_udf(&fields, function.as_ref())?;
        for round in 0..=function.signature().lambda_parameters_max_iterations {
            let (known, is_complete) = match function.lambda_parameters(round, &fields)? {
                LambdaParametersProgress::Partial(known) => (known, false),
                LambdaParametersProgress::Complete(all) => {
                    (all.into_iter().map(Some).collect(), true)
                }
            };
            if known.len() != lambdas.len() {
                break;
            }
            for ((position, syntax), parameters) in lambdas.iter().zip(known) {
                let Some(parameters) = parameters else { continue };
                let mut types = parameter_types(function.name(), &args, scope);
                let mut lambda = self.bind_lambda(syntax, &parameters, &types, scope)?;
                // The total of a reduction keeps its logical type only if each step does.
                if function.name() == REDUCE
                    && types[0].is_some()
                    && scope.logical_type_of(&lambda.body) != types[0]
                {
                    types[0] = None;
                    lambda = self.bind_lambda(syntax, &parameters, &types, scope)?;
                }
                if !is_complete {
                    fields[*position] =
                        ValueOrLambda::Lambda(Some(lambda.body.to_field(scope.schema())?.1));
                }
                args[*position] = Expr::Lambda(lambda);
            }
            if is_complete {
                return Ok(Expr::HigherOrderFunction(HigherOrderFunction::new(
                    Arc::clone(function),
                    args,
                )));
            }
        }
        Err(Error::sql(format!("`{}` does not accept these lambdas", call.name))
            .with_code(ErrorCode::UndefinedFunction)
            .into())
    }

    fn bind_lambda(
        &mut self,
        syntax: &ast::LambdaFunction,
        fields: &[FieldRef],
        logical_types: &[Option<LogicalType>],
        scope: &Scope<'_>,
    ) -> Result<Lambda> {
        if syntax.params.len() > fields.len() {
            return Err(Error::sql(format!(
                "the lambda has {} parameters, but the function passes only {}",
                syntax.params.len(),
                fields.len()
            ))
            .into());
        }
        let (mut parameters, mut params) = (scope.parameters.to_vec(), Vec::new());
        // In the plan no parameter hides another, because an argument of a macro may need the outer
        // one.
        let mut taken: HashSet<String> =
            parameters.iter().map(|outer| outer.variable.name.clone()).collect();
        for (parameter, field) in syntax.params.iter().zip(fields) {
            let name = normalize(&parameter.name);
            if parameter.data_type.is_some() {
                return Err(error_at(
                    Error::unsupported("a type for the parameter of a lambda"),
                    &parameter.name,
                ));
            }
            if parameters[scope.parameters.len()..].iter().any(|earlier| earlier.name == name) {
                return Err(error_at(
                    Error::sql(format!("lambda parameter `{name}` is specified more than once")),
                    &parameter.name,
                ));
            }
            let unique = unique_name(&name, &mut taken);
            let field = Arc::new(field.as_ref().clone().with_name(&unique));
            params.push(unique.clone());
            parameters.push(Parameter {
                name,
                variable: LambdaVariable::new(unique, Some(field)),
                logical_type: logical_types.get(params.len() - 1).cloned().flatten(),
                is_in_macro: false,
            });
        }
        let body = self.bind_expr(&syntax.body, &Scope { parameters: &parameters, ..*scope })?;
        Ok(Lambda { params, body: Box::new(body) })
    }
}

/// The logical types of the values that a function passes to its lambda.
fn parameter_types(function: &str, args: &[Expr], scope: &Scope<'_>) -> LogicalTypes {
    let item = || scope.logical_type_of(args.first()?)?.into_item();
    match function {
        NAMED => args.iter().map(|value| scope.logical_type_of(value)).collect(),
        REDUCE => {
            vec![args.get(2).map_or_else(item, |initial| scope.logical_type_of(initial)), item()]
        }
        _ => vec![item()],
    }
}
