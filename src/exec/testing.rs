//! What the tests of the operators share.

use std::sync::Arc;

use datafusion::prelude::SessionConfig;

use crate::spill::LowMemoryMode;

/// The configurations under which each operator is tested. Exactly one makes it spill.
pub(crate) fn configs() -> [(&'static str, SessionConfig); 3] {
    [
        ("the defaults", SessionConfig::new()),
        ("batches of 7 rows", SessionConfig::new().with_batch_size(7)),
        ("spilling", SessionConfig::new().with_extension(Arc::new(LowMemoryMode))),
    ]
}
