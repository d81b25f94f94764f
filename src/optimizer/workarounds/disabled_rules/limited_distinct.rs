//! `LimitedDistinctAggregation` gives `SELECT DISTINCT .. LIMIT n` a limit that is valid only for
//! unsorted input. A window sorts the input later, and DataFusion 55 then
//! fails with an internal error (apache/datafusion#25350).

use datafusion::common::Result;

use crate::{Plan, has_windows};

pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    has_windows(plan)
}
