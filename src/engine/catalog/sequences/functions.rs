//! `nextval`, `currval` and `setval`. They belong to a session, so a plan that calls them runs locally.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{AsArray, Int64Array};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{ScalarValue, TableReference};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr as LogicalExpr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::inspect::{args_of_call, set_arguments, text_in, unparenthesized};
use swath_sql::ast::visit::{flow, result, visit_expressions_mut};
use swath_sql::ast::{Expr, ObjectName, build};
use swath_sql::binder::identifiers::{is_same_name, table_reference};
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::stored_expr::StoredExpr;

use super::undefined_sequence;
use crate::catalog::memory_tables::table_declarations;
use crate::catalog::names::relation_key;
use crate::catalog::schema::SessionSchema;
use crate::catalog::session_catalog::SessionCatalog;

const NEXTVAL: &str = "nextval";
const CURRVAL: &str = "currval";
const SETVAL: &str = "setval";

impl SessionCatalog {
    /// The function and the sequence, if an expression calls one of the three.
    pub(crate) fn sequence_call(
        &self,
        expr: &Expr,
    ) -> Result<Option<(&'static str, TableReference)>> {
        let call = [NEXTVAL, CURRVAL, SETVAL]
            .into_iter()
            .find_map(|it| Some((it, args_of_call(expr, it)?)));
        let Some((function, args)) = call else { return Ok(None) };
        let counts = if function == SETVAL { 2..=3 } else { 1..=1 };
        let name = args.first().filter(|_| counts.contains(&args.len()));
        let name = name.map(|it| unparenthesized(it)).ok_or_else(|| not_constant(function))?;
        if let Some([table, column]) = args_of_call(name, "pg_get_serial_sequence").as_deref() {
            let (table, column) =
                text_in(table).zip(text_in(column)).ok_or_else(|| not_constant(function))?;
            return Ok(Some((function, self.find_serial_sequence(&parse_name(table), column)?)));
        }
        let name = parse_name(text_in(name).ok_or_else(|| not_constant(function))?);
        Ok(Some((function, self.resolve_sequence(&name)?)))
    }

    /// The sequence in the default of a column.
    fn find_serial_sequence(&self, table: &ObjectName, column: &str) -> Result<TableReference> {
        let mut name = table.clone();
        self.resolve_reference(&mut name, false);
        let name = table_reference(&name)?;
        let schema = match self.stored_table(&name)? {
            Some(stored) => stored.schema()?,
            None => pollster::block_on(self.context().table_provider(name.clone()))?.schema(),
        };
        let position = schema.fields().iter().position(|it| is_same_name(it.name(), column));
        let declared = pollster::block_on(table_declarations(self, &name))?;
        let default = position.and_then(|idx| declared.columns.get(idx)?.default.as_ref());
        let call = default.map(|it| self.sequence_call(&it.to_syntax()?)).transpose()?;
        call.flatten().map(|(_, sequence)| sequence).ok_or_else(|| {
            Error::sql(format!("{table} has no column `{column}` whose default is a sequence"))
                .with_code(ErrorCode::UndefinedObject)
        })
    }

    /// Resolves the sequence of a call, and makes its function available.
    pub(crate) fn bind_sequence_call(&self, expr: &mut Expr, is_read_only: bool) -> Result<()> {
        let Some((name, sequence)) = self.sequence_call(expr)? else { return Ok(()) };
        qualify_call(expr, &sequence);
        let signature = match name {
            SETVAL => Signature::variadic_any(Volatility::Volatile),
            _ => Signature::any(1, Volatility::Volatile),
        };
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
    let mut args = vec![build::text(sequence.to_quoted_string())];
    if let Some([_, value, rest @ ..]) = args_of_call(call, SETVAL).as_deref() {
        let is_used = rest.first().map_or_else(|| build::boolean(true), |it| Expr::clone(it));
        args.extend([build::cast_to_bigint(Expr::clone(value)), build::cast_to_boolean(is_used)]);
    }
    set_arguments(call, args);
}

fn parse_name(text: &str) -> ObjectName {
    Vec::from_iter(TableReference::parse_str(text).to_vec().into_iter().map(build::name)).into()
}

fn not_constant(function: &str) -> Error {
    if function == SETVAL {
        return Error::sql("`setval` requires a constant string and a value")
            .hint("for example: SELECT setval('t_id_seq', max(id)) FROM t");
    }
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

    fn values(&self, key: &str, args: &[ColumnarValue], count: usize) -> Result<Int64Array> {
        let schema = self.schema.upgrade().ok_or_else(|| undefined_sequence(key))?;
        match (self.name, args) {
            _ if count == 0 => Ok(Int64Array::new_null(0)),
            (CURRVAL, _) => Ok(vec![schema.current_value(key)?; count].into()),
            (name, _) if self.is_read_only => Err(Error::sql(format!(
                "cannot call `{name}` in a read-only session or transaction"
            ))
            .with_code(ErrorCode::ReadOnlySession)),
            (SETVAL, [_, values, flags]) => {
                let (values, flags) = (values.to_array(count)?, flags.to_array(count)?);
                let rows = values.as_primitive::<Int64Type>().iter().zip(flags.as_boolean());
                let set = |(value, is_used)| schema.set_value(key, value, is_used).map(|()| value);
                rows.map(|(value, flag)| value.zip(flag).map(set).transpose()).collect()
            }
            _ => Ok(schema.next_values(key, count)?.into()),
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
        let Some(name) = args.first().filter(|_| args.len() == 1).and_then(LogicalExpr::as_literal)
        else {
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
            [ColumnarValue::Scalar(name), ..] => self.parse_key(name)?,
            _ => self.key.clone().ok_or_else(|| not_constant(self.name))?,
        };
        Ok(ColumnarValue::Array(Arc::new(self.values(&key, &args.args, args.number_rows)?)))
    }
}
