//! Physical expression adapter: reads the columns of a Parquet file as those of the table.
//!
//! It wraps DataFusion's default adapter, which matches names exactly and knows only casts. Here
//! names match case-insensitively, and columns for which a cast is missing or wrong are converted
//! by a function.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::functions::core::get_field;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapterFactory, PhysicalExprAdapter, PhysicalExprAdapterFactory,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::nested_types::find_counterpart;
use swath_common::traverse::Traverse;
use swath_common::units::STRUCT_FIELD;
use swath_common::values::canonical_nan;
use swath_formats::convert::{convert_named, is_plain_cast};
use swath_formats::parquet::{raw_types, uuid};

use super::uuid_filters::compare_uuid_bytes;

/// Adapts expressions to a Parquet file whose columns differ from the table's by case or type.
#[derive(Debug)]
pub struct CaselessAdapterFactory;

impl PhysicalExprAdapterFactory for CaselessAdapterFactory {
    fn create(&self, table: SchemaRef, file: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        // The default adapter sees the file with the names of the table, and the table with the
        // file's types for the columns that are converted here.
        let mut file_fields = file.fields().to_vec();
        let mut table_fields = table.fields().to_vec();
        let (mut spellings, mut conversions) = (HashMap::new(), HashMap::new());
        let mut unchanged = HashMap::new();
        // In reverse, so that the first of equal names wins.
        let positions: HashMap<&String, usize> =
            (0..file_fields.len()).rev().map(|idx| (file.field(idx).name(), idx)).collect();
        for field in &mut table_fields {
            let name = field.name().clone();
            let exact = positions.get(&name).copied();
            let Some(idx) =
                exact.or_else(|| find_counterpart(file.fields(), &name, table.fields()))
            else {
                continue;
            };
            let found = file.field(idx);
            if *found.name() != name {
                file_fields[idx] = Arc::new(found.clone().with_name(&name));
                spellings.insert(name.clone(), Column::new(found.name(), idx));
            }
            if let Some(function) = conversion(&file.fields()[idx], field) {
                let result = std::mem::replace(field, Arc::clone(&file_fields[idx]));
                conversions.insert(name, (function, result));
            } else if found == field.as_ref() {
                unchanged.insert(name, idx);
            }
        }
        let file = Arc::new(Schema::new_with_metadata(file_fields, file.metadata().clone()));
        let inner = DefaultPhysicalExprAdapterFactory.create(
            Arc::new(Schema::new_with_metadata(table_fields, table.metadata().clone())),
            Arc::clone(&file),
        )?;
        Ok(Arc::new(CaselessAdapter { inner, file, spellings, conversions, unchanged }))
    }
}

/// The function that converts a column, unless DataFusion's cast does.
fn conversion(stored: &FieldRef, wanted: &FieldRef) -> Option<Arc<ScalarUDF>> {
    let (from, to) = (stored.data_type(), wanted.data_type());
    let checks_utf8 = to.is_string() && matches!(from, DataType::Binary | DataType::BinaryView);
    if !raw_types::needs_decoding(stored) {
        if uuid::is_read_as_text(from, to) {
            return Some(uuid::as_text());
        }
        // The error of a cast would not name the column whose bytes are not UTF-8.
        if is_plain_cast(from, to) && !checks_utf8 {
            return None;
        }
    }
    let (field, target) = (Arc::clone(stored), Arc::clone(wanted));
    let convert = move |args: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(args)?;
        let decoded = raw_types::decode_column(&arrays[0], &field)?;
        match convert_named(field.name(), &decoded, &target) {
            Err(_) if checks_utf8 => Err(not_utf8(field.name()).into()),
            converted => Ok(ColumnarValue::Array(converted?)),
        }
    };
    let (arguments, volatility) = (vec![from.clone()], Volatility::Immutable);
    Some(Arc::new(create_udf(
        "swath_convert",
        arguments,
        to.clone(),
        volatility,
        Arc::new(convert),
    )))
}

fn not_utf8(column: &str) -> Error {
    Error::data(format!("cannot read `{column}` as VARCHAR: a value is not valid UTF-8"))
        .with_code(ErrorCode::InvalidTextRepresentation)
}

#[derive(Debug)]
struct CaselessAdapter {
    inner: Arc<dyn PhysicalExprAdapter>,
    /// The columns of the file, with the names of the table.
    file: SchemaRef,
    /// The columns that the file spells differently, by their name in the table.
    spellings: HashMap<String, Column>,
    /// The function and its result for each converted column, by its name in the table.
    conversions: HashMap<String, (Arc<ScalarUDF>, FieldRef)>,
    /// The positions of the columns that the file has exactly as the table does.
    unchanged: HashMap<String, usize>,
}

impl PhysicalExprAdapter for CaselessAdapter {
    fn rewrite(&self, expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        // DataFusion's adapter searches both schemas for each column.
        if let Some(column) = expr.downcast_ref::<Column>()
            && let Some(idx) = self.unchanged.get(column.name())
        {
            return Ok(Arc::new(Column::new(column.name(), *idx)));
        }
        if let Some(value) = canonical_nan::argument(&expr).cloned() {
            return expr.with_new_children(vec![self.rewrite(value)?]);
        }
        let converted = replace_columns(expr, &self.conversions, |column, (function, result)| {
            let options = Arc::new(ConfigOptions::default());
            let (udf, result) = (Arc::clone(function), Arc::clone(result));
            Arc::new(ScalarFunctionExpr::new(function.name(), udf, vec![column], result, options))
        })?;
        let mut adapted = self.inner.rewrite(use_leaf_columns(converted, &self.file)?)?;
        if !self.conversions.is_empty() {
            adapted = compare_uuid_bytes(adapted, &self.file)?;
        }
        replace_columns(adapted, &self.spellings, |_, column| Arc::new(column.clone()))
    }
}

/// Reads optional fields with DataFusion's `get_field`, for which a scan decodes no other field of
/// the struct. In Parquet they are NULL wherever their struct is.
fn use_leaf_columns(expr: Arc<dyn PhysicalExpr>, file: &Schema) -> Result<Arc<dyn PhysicalExpr>> {
    expr.transform_down(|expr| {
        Ok(match field_path(&expr, file) {
            Some((args, leaf)) if leaf.is_nullable() && expr.is::<ScalarFunctionExpr>() => {
                let (result, options) =
                    (expr.return_field(file)?, Arc::new(ConfigOptions::default()));
                Transformed::yes(Arc::new(ScalarFunctionExpr::new(
                    "get_field",
                    get_field(),
                    args,
                    result,
                    options,
                )) as _)
            }
            _ => Transformed::no(expr),
        })
    })
    .data()
}

/// The column and the names in `column.a.b`, and the field of the file that they lead to.
fn field_path<'a>(
    expr: &Arc<dyn PhysicalExpr>,
    file: &'a Schema,
) -> Option<(Vec<Arc<dyn PhysicalExpr>>, &'a FieldRef)> {
    if let Some(column) = expr.downcast_ref::<Column>() {
        return Some((vec![Arc::clone(expr)], file.fields().find(column.name())?.1));
    }
    let call =
        expr.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == STRUCT_FIELD)?;
    let [value, name] = call.args() else { return None };
    let (mut args, parent) = field_path(value, file)?;
    let DataType::Struct(fields) = parent.data_type() else { return None };
    args.push(Arc::clone(name));
    Some((args, fields.find(name.downcast_ref::<Literal>()?.value().try_as_str()??)?.1))
}

/// Replaces the columns that have an entry in `entries`.
fn replace_columns<T>(
    expr: Arc<dyn PhysicalExpr>,
    entries: &HashMap<String, T>,
    replace: impl Fn(Arc<dyn PhysicalExpr>, &T) -> Arc<dyn PhysicalExpr>,
) -> Result<Arc<dyn PhysicalExpr>> {
    if entries.is_empty() {
        return Ok(expr);
    }
    expr.transform_up(|expr| {
        let entry = expr.downcast_ref::<Column>().and_then(|column| entries.get(column.name()));
        Ok(match entry {
            Some(entry) => Transformed::yes(replace(expr, entry)),
            None => Transformed::no(expr),
        })
    })
    .data()
}
