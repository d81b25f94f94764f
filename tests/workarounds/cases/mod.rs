//! The entries of the table, grouped by where the defect is.

use super::{Outcome, Symptom, Workaround};

mod functions;
mod optimizer;
mod other;
mod planner;

/// The values of the fields that an entry omits.
const DEFAULT: Workaround = Workaround {
    name: "",
    dependency: "datafusion",
    files: &[],
    defect: "",
    options: &[],
    setup: &[],
    sql: "",
    plain: Symptom::Gives(Outcome::Rows("")),
    right: Outcome::Rows(""),
};

pub(super) fn all() -> impl Iterator<Item = &'static Workaround> {
    [optimizer::CASES, planner::CASES, functions::CASES, other::CASES].into_iter().flatten()
}
