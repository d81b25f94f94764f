//! Physical expression adapter that matches Parquet columns to table columns case-insensitively.
//!
//! It wraps DataFusion's default adapter, and also converts UUID columns to strings, for which
//! DataFusion has no cast.

use std::any::Any;
use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapterFactory, PhysicalExprAdapter, PhysicalExprAdapterFactory,
};

use crate::formats::parquet::uuid;

/// Adapts expressions to a Parquet file whose columns differ from the table's by case, or are UUIDs.
#[derive(Debug)]
pub(crate) struct CaselessAdapterFactory;

impl PhysicalExprAdapterFactory for CaselessAdapterFactory {
    fn create(
        &self,
        logical_file_schema: SchemaRef,
        physical_file_schema: SchemaRef,
    ) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let fields: Vec<FieldRef> = physical_file_schema
            .fields()
            .iter()
            .map(|field| {
                let lower = field.name().to_lowercase();
                let logical = logical_file_schema
                    .fields()
                    .iter()
                    .find(|logical| logical.name() == field.name())
                    .or_else(|| {
                        logical_file_schema
                            .fields()
                            .iter()
                            .find(|logical| logical.name().to_lowercase() == lower)
                    });
                match logical {
                    Some(logical) => {
                        Arc::new(field.as_ref().clone().with_name(logical.name().clone()))
                    }
                    None => Arc::clone(field),
                }
            })
            .collect();
        let renamed =
            Arc::new(Schema::new_with_metadata(fields, physical_file_schema.metadata().clone()));
        // DataFusion has no cast for UUIDs: in the table it hears of the very column of the file.
        let mut uuids = Vec::new();
        let known = logical_file_schema.fields().iter().map(|field| {
            let (idx, found) = renamed.column_with_name(field.name())?;
            let is_uuid = uuid::is_read_as_text(found.data_type(), field.data_type());
            uuids.extend(is_uuid.then_some(idx));
            is_uuid.then(|| Arc::new(found.clone()))
        });
        let known: Vec<Option<FieldRef>> = known.collect();
        let fields: Vec<FieldRef> = known
            .into_iter()
            .zip(logical_file_schema.fields())
            .map(|(known, field)| known.unwrap_or_else(|| Arc::clone(field)))
            .collect();
        let logical = Schema::new_with_metadata(fields, logical_file_schema.metadata().clone());
        let inner =
            DefaultPhysicalExprAdapterFactory.create(Arc::new(logical), Arc::clone(&renamed))?;
        Ok(Arc::new(CaselessAdapter { inner, physical_file_schema, renamed, uuids }))
    }
}

#[derive(Debug)]
struct CaselessAdapter {
    inner: Arc<dyn PhysicalExprAdapter>,
    physical_file_schema: SchemaRef,
    renamed: SchemaRef,
    /// Columns of the file that are read as the text of UUIDs.
    uuids: Vec<usize>,
}

impl PhysicalExprAdapter for CaselessAdapter {
    fn rewrite(&self, expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
        let adapted = self.inner.rewrite(expr)?;
        if self.renamed == self.physical_file_schema && self.uuids.is_empty() {
            return Ok(adapted);
        }
        adapted
            .transform(|expr| {
                let Some(column) = (expr.as_ref() as &dyn Any).downcast_ref::<Column>() else {
                    return Ok(Transformed::no(expr));
                };
                let Ok(idx) = self.renamed.index_of(column.name()) else {
                    return Ok(Transformed::no(expr));
                };
                let name = self.physical_file_schema.field(idx).name();
                let column = Arc::new(Column::new(name, idx));
                Ok(Transformed::yes(match self.uuids.contains(&idx) {
                    true => uuid::as_text(column, name),
                    false => column,
                }))
            })
            .data()
    }
}
