//! The scales of `numeric` columns whose declaration fits no DECIMAL.
//!
//! Only the values tell how many decimal places such a column needs. A scan that meets more than
//! its type has records that here and fails, and the statement starts again with the larger scale.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// A relation as it is sent to its server, and the name of a column in it.
type Key = (String, String);

/// What the attempts at one statement have found out. Its clones share that.
#[derive(Debug, Clone, Default)]
pub struct NumericScales(Arc<Mutex<HashMap<Key, i8>>>);

impl NumericScales {
    /// The most decimal places that a value of the column has had.
    pub(crate) fn get(&self, relation: &str, column: &str) -> i8 {
        self.0.lock().get(&(relation.into(), column.into())).copied().unwrap_or(0)
    }

    pub(crate) fn raise(&self, relation: &str, column: &str, scale: i8) {
        let mut scales = self.0.lock();
        let known = scales.entry((relation.into(), column.into())).or_default();
        *known = scale.max(*known);
    }
}
