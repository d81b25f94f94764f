//! Plans: what a statement means, before anything is read.
//!
//! ```text
//! parse -> refuse (clauses that would be ignored) -> bind (locations become tables)
//!       -> names (spelling) -> DataFusion's planner and optimiser with our rules -> explain
//! ```

pub(crate) mod ambiguous;
pub(crate) mod bind;
pub(crate) mod change;
pub(crate) mod copy;
pub(crate) mod dialect;
pub(crate) mod estimate;
pub(crate) mod explain;
pub(crate) mod external;
pub(crate) mod functions;
pub(crate) mod literals;
pub(crate) mod macros;
pub(crate) mod names;
pub(crate) mod parse;
pub(crate) mod place;
pub(crate) mod prepared;
pub(crate) mod refuse;
pub(crate) mod respell;
pub(crate) mod rules;
pub(crate) mod shared;
pub(crate) mod size;
pub(crate) mod stage;
pub(crate) mod sugar;
pub(crate) mod summarize;
pub(crate) mod types;
