//! `nextval` and `currval`. They belong to a session, so a plan that calls them runs locally.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, Weak};

use datafusion::arrow::array::Int64Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, TableReference};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::registry::FunctionRegistry;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr as LogicalExpr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::inspect::{args_of_call, set_arguments, text_in, unparenthesized};
use swath_sql::ast::visit::{flow, result, visit_expressions_mut};
use swath_sql::ast::{Expr, ObjectName, build};
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::stored_expr::StoredExpr;

use super::undefined_sequence;
use crate::catalog::names::relation_key;
use crate::catalog::schema::SessionSchema;
use crate::catalog::session_catalog::SessionCatalog;

const NEXTVAL: &str = "nextval";
const CURRVAL: &str = "currval";

impl SessionCatalog {
    /// The function and the sequence, if an expression calls one of the two.
    pub(crate) fn sequence_call(
        &self,
        expr: &Expr,
    ) -> Result<Option<(&'static str, TableReference)>> {
        let call =
            [NEXTVAL, CURRVAL].into_iter().find_map(|it| Some((it, args_of_call(expr, it)?)));
        let Some((function, args)) = call else { return Ok(None) };
        // A function or macro of the user takes precedence.
        if self.context().udf(function).is_ok_and(|it| !it.inner().is::<SequenceFunction>())
            || self.has_macro(function)
        {
            return Ok(None);
        }
        let name =
            args.first().filter(|_| args.len() == 1).and_then(|it| text_in(unparenthesized(it)));
        let parts = TableReference::parse_str(name.ok_or_else(|| not_constant(function))?).to_vec();
        let name = ObjectName::from(parts.into_iter().map(build::name).collect::<Vec<_>>());
        Ok(Some((function, self.resolve_sequence(&name)?)))
    }

    /// Resolves the sequence of a call, and makes its function available.
    pub(crate) fn bind_sequence_call(&self, expr: &mut Expr, is_read_only: bool) -> Result<()> {
        let Some((name, sequence)) = self.sequence_call(expr)? else { return Ok(()) };
        qualify_call(expr, &sequence);
        let signature = Signature::any(1, Volatility::Volatile);
        let schema = Arc::downgrade(self.default_schema());
        let function = SequenceFunction { name, key: None, signature, schema, is_read_only };
        self.context().register_udf(ScalarUDF::new_from_impl(function));
        Ok(())
    }

    /// Qualifies the sequences in defaults, which must not depend on the search path of a writer.
    pub(crate) fn pin_sequences(&self, declared: &mut Declarations) -> Result<()> {
        let pin = |expr: &mut Expr| -> Result<()> {
            let Some((_, sequence)) = self.sequence_call(expr)? else { return Ok(()) };
            qualify_call(expr, &sequence);
            let key = relation_key(&sequence);
            if self.has_sequence(&key) { Ok(()) } else { Err(undefined_sequence(&key)) }
        };
        for default in declared.columns.iter_mut().filter_map(|it| it.default.as_mut()) {
            let mut value = default.to_syntax()?;
            result(visit_expressions_mut(&mut value, |expr| flow(pin(expr))))?;
            *default = StoredExpr::new(&value);
        }
        Ok(())
    }
}

fn qualify_call(call: &mut Expr, sequence: &TableReference) {
    set_arguments(call, [build::text(sequence.to_quoted_string())]);
}

fn not_constant(function: &str) -> Error {
    Error::sql(format!("`{function}` requires one constant string"))
        .hint(format!("for example: {function}('ids')"))
}

#[derive(Debug, Clone)]
struct SequenceFunction {
    name: &'static str,
    /// The sequence, once it is no longer an argument.
    key: Option<String>,
    signature: Signature,
    /// Weak, because the defaults of its tables hold this function.
    schema: Weak<SessionSchema>,
    is_read_only: bool,
}

impl SequenceFunction {
    fn parse_key(&self, name: &ScalarValue) -> Result<String> {
        let name = name.try_as_str().flatten().ok_or_else(|| not_constant(self.name))?;
        Ok(relation_key(&TableReference::parse_str(name)))
    }

    fn values(&self, key: &str, count: usize) -> Result<Vec<i64>> {
        let schema = self.schema.upgrade().ok_or_else(|| undefined_sequence(key))?;
        match self.name {
            _ if count == 0 => Ok(Vec::new()),
            CURRVAL => Ok(vec![schema.current_value(key)?; count]),
            _ if self.is_read_only => {
                Err(Error::sql("cannot call `nextval` in a read-only session or transaction")
                    .with_code(ErrorCode::ReadOnlySession))
            }
            _ => schema.next_values(key, count),
        }
    }
}

impl PartialEq for SequenceFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.key == other.key && self.schema.ptr_eq(&other.schema)
    }
}

impl Eq for SequenceFunction {}

impl Hash for SequenceFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for SequenceFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType, DataFusionError> {
        Ok(DataType::Int64)
    }

    /// Removes the argument. DataFusion takes a call whose arguments are all constants for a
    /// constant, and would drop a sort by it.
    fn simplify(
        &self,
        args: Vec<LogicalExpr>,
        _: &SimplifyContext,
    ) -> Result<ExprSimplifyResult, DataFusionError> {
        let Some(name) = args.first().and_then(LogicalExpr::as_literal) else {
            return Ok(ExprSimplifyResult::Original(args));
        };
        let (key, signature) =
            (Some(self.parse_key(name)?), Signature::nullary(Volatility::Volatile));
        let function =
            ScalarUDF::new_from_impl(SequenceFunction { key, signature, ..self.clone() });
        Ok(ExprSimplifyResult::Simplified(function.call(Vec::new())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue, DataFusionError> {
        let key = match &args.args[..] {
            [ColumnarValue::Scalar(name)] => self.parse_key(name)?,
            _ => self.key.clone().ok_or_else(|| not_constant(self.name))?,
        };
        let values = self.values(&key, args.number_rows)?;
        Ok(ColumnarValue::Array(Arc::new(Int64Array::from(values))))
    }
}
