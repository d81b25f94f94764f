//! INSERT ... ON CONFLICT, lowered to a MERGE whose source has the rows of the INSERT.
//!
//! That source is named `excluded`. A name without that qualifier is a column of the target.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use super::change::{Action, Assignment, Clause, Rows};
use super::merge::{LoweredMerge, Side};
use crate::ast::build;

const EXCLUDED: &str = "excluded";

#[derive(Debug, Clone, PartialEq)]
pub struct OnConflict {
    pub key: ConflictKey,
    pub resolution: Resolution,
    /// Whether it was written as OR IGNORE or OR REPLACE.
    pub is_shorthand: bool,
}

/// The key whose conflicts are resolved.
#[derive(Debug, Clone, PartialEq)]
pub enum ConflictKey {
    Unstated,
    Columns(Vec<Ident>),
    Constraint(ObjectName),
}

/// What becomes of a row whose key is taken.
#[derive(Debug, Clone, PartialEq)]
pub enum Resolution {
    Ignore,
    /// Updates the columns that the INSERT lists.
    Replace,
    Update(Box<Clause>),
}

/// The source of the MERGE.
pub fn excluded_side(target: &Side) -> Side {
    Side {
        alias: Ident::new(EXCLUDED),
        schema: None,
        columns: target.columns.clone(),
        generated: Vec::new(),
        needs_qualifier: true,
    }
}

/// `keys` and `listed` are indices of columns: those of the keys to match, and those with values.
pub fn lower_conflict_clause(
    resolution: &Resolution,
    keys: &[Vec<usize>],
    listed: &[usize],
    target: &Side,
) -> LoweredMerge {
    let source = excluded_side(target);
    let column = |side: &Side, idx: usize| side.column(build::name(&side.columns[idx]));
    let assign =
        |name: &String| Assignment::new(build::object_name(name), source.column(build::name(name)));
    let matches_key = |key: &Vec<usize>| {
        let equal = |idx: &usize| build::eq(column(target, *idx), column(&source, *idx));
        build::nested(build::conjunction(key.iter().map(equal)))
    };
    let clause = |rows, action, assignments| Clause { rows, condition: None, action, assignments };
    let matched = match resolution {
        Resolution::Ignore => clause(Rows::Matched, Action::Nothing, Vec::new()),
        Resolution::Replace => {
            let assignments = listed.iter().map(|idx| assign(&target.columns[*idx]));
            clause(Rows::Matched, Action::Update, assignments.collect())
        }
        Resolution::Update(update) => Clause::clone(update),
    };
    let new =
        clause(Rows::SourceOnly, Action::Insert, target.assignable_columns().map(assign).collect());
    let condition = build::disjunction(keys.iter().map(matches_key));
    LoweredMerge { condition, clauses: vec![matched, new] }
}
