//! `TableProvider::scan` without `#[async_trait]`.
//!
//! That attribute adds lifetime bounds, under which rustc does not cache its proofs of `Send`. The
//! proof for an `Expr` covers the whole syntax tree of sqlparser, and takes seconds for each method
//! (apache/datafusion#13814). Here the future is boxed in a function without such bounds.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
use futures::future::BoxFuture;

pub type ScanFuture<'a> = BoxFuture<'a, Result<Arc<dyn ExecutionPlan>>>;

/// Implements `scan` by the table's own `async fn plan_scan`, which has the same parameters.
#[macro_export]
macro_rules! forward_scan {
    ($table:ty) => {
        fn scan<'a: 'future, 'b: 'future, 'c: 'future, 'd: 'future, 'future>(
            &'a self,
            state: &'b dyn datafusion::catalog::Session,
            projection: Option<&'c Vec<usize>>,
            filters: &'d [datafusion::prelude::Expr],
            limit: Option<usize>,
        ) -> $crate::forward_scan::ScanFuture<'future>
        where
            Self: 'future,
        {
            fn boxed<'a>(
                table: &'a $table,
                state: &'a dyn datafusion::catalog::Session,
                projection: Option<&'a Vec<usize>>,
                filters: &'a [datafusion::prelude::Expr],
                limit: Option<usize>,
            ) -> $crate::forward_scan::ScanFuture<'a> {
                Box::pin(table.plan_scan(state, projection, filters, limit))
            }
            boxed(self, state, projection, filters, limit)
        }
    };
}
