//! What one attempt at a statement leaves to the next.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;

use super::parameters::Server;

/// What the attempts at one statement have found out. Its clones share that.
#[derive(Debug, Clone, Default)]
pub struct Findings(Arc<Mutex<Found>>);

#[derive(Debug, Default)]
struct Found {
    /// By a relation as it is sent to its server, and the name of a column in it. Only the values
    /// tell how many decimal places a `numeric` without a precision needs.
    scales: HashMap<(String, String), i8>,
    /// The quoted names of the tables that were rewritten after a snapshot, by server.
    rewritten: HashMap<String, BTreeSet<String>>,
}

impl Findings {
    /// The most decimal places that a value of the column has had.
    pub(crate) fn scale(&self, relation: &str, column: &str) -> i8 {
        self.0.lock().scales.get(&(relation.into(), column.into())).copied().unwrap_or(0)
    }

    pub(crate) fn raise_scale(&self, relation: &str, column: &str, scale: i8) {
        let mut found = self.0.lock();
        let known = found.scales.entry((relation.into(), column.into())).or_default();
        *known = scale.max(*known);
    }

    pub(crate) fn rewritten_tables(&self, server: &Server) -> BTreeSet<String> {
        self.0.lock().rewritten.get(&server.to_string()).cloned().unwrap_or_default()
    }

    pub(crate) fn add_rewritten_tables(&self, server: &Server, names: Vec<String>) {
        self.0.lock().rewritten.entry(server.to_string()).or_default().extend(names);
    }
}
