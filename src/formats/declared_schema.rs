//! Gives the batches of every file the schema that the scan declares.
//!
//! DataFusion's `ProjectionOpener` replaces a partition column with a literal, so the column is NOT
//! NULL in the batches of most files. An operator that combines batches under the schema of the
//! first would then reject the NULL partition.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileOpenFuture, FileOpener};
use futures::{StreamExt, TryStreamExt};

pub(super) struct DeclaredSchemaOpener {
    pub(super) inner: Arc<dyn FileOpener>,
    pub(super) schema: SchemaRef,
}

impl FileOpener for DeclaredSchemaOpener {
    fn open(&self, file: PartitionedFile) -> Result<FileOpenFuture> {
        let (opened, schema) = (self.inner.open(file)?, Arc::clone(&self.schema));
        Ok(Box::pin(async move {
            // A batch whose schema is not narrower than the declared one keeps it.
            let batches = opened.await?.map_ok(move |batch| {
                batch.clone().with_schema(Arc::clone(&schema)).unwrap_or(batch)
            });
            Ok(batches.boxed())
        }))
    }
}
