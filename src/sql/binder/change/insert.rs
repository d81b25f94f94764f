//! INSERT. With ON CONFLICT it is a MERGE whose source has the new rows.
//!
//! That source is named `excluded`. A name without that qualifier is a column of the target.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::TableReference;
use datafusion::datasource::empty::EmptyTable;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::Ident;
use swath_common::error::{Error, ErrorCode};
use swath_plan::field_text::{ValueSource, find_sources};

use super::clauses::ResolvedClause;
use super::merge::MergeSource;
use super::{BoundChange, ChangeQuery, ChangedTable, Role, Side, scan};
use crate::ast::build;
use crate::ast::inspect::inherits_column_order;
use crate::binder::definition::{Definition, TableKind};
use crate::binder::identifiers::name_parts;
use crate::binder::{Binder, Result};
use crate::locations::sources::is_location_table;
use crate::parser::written_headers;
use crate::statement::change::{Action, Insert, InsertColumns, Rows, is_default};
use crate::statement::on_conflict::{ConflictKey, OnConflict, Resolution};
use crate::types::assignment::check_width;

impl Binder<'_> {
    pub(super) fn bind_insert(
        &mut self,
        insert: &Insert,
        changed: ChangedTable<'_>,
        bound: &mut BoundChange,
    ) -> Result<()> {
        let (table, listed) = (changed.definition, changed.listed_columns(insert)?);
        let targets = Vec::from_iter(listed.iter().map(|idx| table.columns[*idx].clone()));
        let rows = match &insert.source {
            None => self.bind_query(&build::select_value(build::null()), None)?,
            Some(rows) if insert.columns == InsertColumns::ByName => self.bind_query(rows, None)?,
            Some(rows) => self.bind_query_for(rows, &targets, None)?,
        };
        let written = changed.written.as_insert().and_then(|it| it.source.as_deref());
        let headers = written.and_then(written_headers).filter(|it| it.len() == rows.columns.len());
        let mut headers = headers.into_iter().flatten();
        let names = rows.fields().iter().map(|it| it.name().clone());
        let names = Vec::from_iter(names.map(|name| headers.next().flatten().unwrap_or(name)));
        let mut query = ChangeQuery::new(Role::NewRows, rows)?;
        let assigned = match (&insert.columns, written) {
            (_, None) => Vec::new(),
            (InsertColumns::ByName, _) => table.find_assigned(&names)?,
            (InsertColumns::All, _) if are_reordered(table, &names) => {
                let message = "the query has the columns of the directory in a different order; \
                               matched them by name";
                bound.note = Some(message.to_string());
                table.find_assigned(&names)?
            }
            (columns, Some(written)) => {
                check_width(names.len(), listed.len())?;
                if inherits_column_order(&written.body) && has_order_of_file(&query.plan) {
                    match_header(table, (columns, listed), &names)?
                } else {
                    listed
                }
            }
        };
        for (position, column) in assigned.iter().enumerate() {
            if !insert.is_import && !has_only_defaults(insert, position) {
                table.check_takes_values(*column)?;
            }
        }
        query.targets.iter_mut().zip(&assigned).for_each(|(it, column)| *it = Some(*column));
        bound.queries.push(query);
        // The table of a program implements OR REPLACE itself.
        match insert.on_conflict.as_ref().filter(|_| changed.rows.is_some()) {
            Some(conflict) => self.bind_conflict(conflict, assigned, changed, bound),
            None => Ok(()),
        }
    }

    fn bind_conflict(
        &mut self,
        conflict: &OnConflict,
        assigned: Vec<usize>,
        changed: ChangedTable<'_>,
        bound: &mut BoundChange,
    ) -> Result<()> {
        let (table, target) = (changed.definition, changed.side());
        let keys = changed.choose_keys(&conflict.key, conflict.resolution == Resolution::Ignore)?;
        let side = Side { alias: Ident::new("excluded"), schema: None };
        let column = |side: &Side, idx: usize| side.column(table.schema.field(idx).name());
        let condition = build::disjunction(keys.iter().map(|key| {
            let equal = |idx: &usize| build::eq(column(&target, *idx), column(&side, *idx));
            build::nested(build::conjunction(key.iter().map(equal)))
        }));
        let copy = |rows, action, columns: Vec<usize>| {
            let values = columns.into_iter().map(|idx| (idx, Some(column(&side, idx)))).collect();
            ResolvedClause { rows, condition: None, action, values }
        };
        let mut clauses = vec![copy(Rows::SourceOnly, Action::Insert, table.assignable_columns())];
        match &conflict.resolution {
            Resolution::Ignore => bound.distinct_keys = keys,
            Resolution::Replace => clauses.push(copy(Rows::Matched, Action::Update, assigned)),
            Resolution::Update(clause) => clauses.push(changed.resolve_clause(clause)?),
        }
        let plan = scan(Arc::new(EmptyTable::new(table.nullable_schema())))?;
        let source = MergeSource { side, plan, types: table.logical_types(), condition };
        self.bind_merge_clauses(source, &clauses, changed, bound)
    }
}

impl ChangedTable<'_> {
    /// The columns that the values of an INSERT are assigned to by position.
    pub fn listed_columns(&self, insert: &Insert) -> Result<Vec<usize>, Error> {
        match &insert.columns {
            InsertColumns::Listed(names) => self.definition.find_assigned(names),
            _ => Ok(self.definition.assignable_columns()),
        }
    }

    /// The columns of the keys whose conflicts a statement resolves.
    fn choose_keys(
        &self,
        named: &ConflictKey,
        allows_several: bool,
    ) -> Result<Vec<Vec<usize>>, Error> {
        let (table, mut keys) =
            (&self.definition.name, Vec::from_iter(&self.definition.declared.keys));
        match named {
            ConflictKey::Columns(names) => {
                let wanted = names.iter().map(|name| self.definition.find_column(&name.value));
                let wanted = wanted.collect::<Result<HashSet<usize>, Error>>()?;
                keys.retain(|key| wanted == key.columns.iter().copied().collect());
            }
            ConflictKey::Constraint(name) => {
                let mut qualifier = name_parts(name);
                let wanted = qualifier.pop().map(|last| last.value).unwrap_or_default();
                let is_on_target = qualifier.is_empty() || self.names_target(&qualifier);
                keys.retain(|key| {
                    is_on_target
                        && key.name.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&wanted))
                });
            }
            ConflictKey::Unstated if keys.len() > 1 && !allows_several => {
                return Err(Error::sql(format!("table {table} has more than one unique key"))
                    .hint("name one: ON CONFLICT (column) DO UPDATE SET ..."));
            }
            ConflictKey::Unstated => {}
        }
        if keys.is_empty() {
            return Err(Error::sql(format!(
            "table {table} has no PRIMARY KEY or UNIQUE constraint that matches the conflict clause"
        ))
        .hint("use MERGE INTO, which needs no constraint"));
        }
        Ok(keys.into_iter().map(|key| key.columns.clone()).collect())
    }
}

/// Whether the source is a VALUES list with DEFAULT at this position of every row.
fn has_only_defaults(insert: &Insert, position: usize) -> bool {
    insert.values().is_some_and(|values| {
        values.rows.iter().all(|row| row.content.get(position).is_some_and(is_default))
    })
}

/// Whether names are those of the columns of some files, in another order. Partition keys come last
/// in a directory, wherever they were in the query that wrote it.
pub(super) fn are_reordered(table: &Definition, names: &[String]) -> bool {
    table.kind == TableKind::Files
        && names.len() == table.columns.len()
        && table.find_assigned(names).is_ok_and(|positions| !positions.is_sorted())
}

/// Whether the columns of a query come from a file, in the order in which that has them.
fn has_order_of_file(rows: &LogicalPlan) -> bool {
    let find_position = |column: (Option<&TableReference>, &FieldRef)| {
        let value = Expr::from(column);
        find_sources(&value, &[rows], &[]).iter().find_map(|source| match source {
            ValueSource::Column(scan, position) if is_location_table(&scan.table_name) => {
                Some(*position)
            }
            _ => None,
        })
    };
    let positions = Vec::from_iter(rows.schema().iter().filter_map(find_position));
    !positions.is_empty() && positions.is_sorted()
}

/// The columns of a table for those of a file. They are the `listed` ones by position, unless the
/// names in the file contradict that.
fn match_header(
    table: &Definition,
    (columns, listed): (&InsertColumns, Vec<usize>),
    names: &[String],
) -> Result<Vec<usize>, Error> {
    // Files without a header have names such as `column1`.
    let is_invented =
        |name: &str| name.strip_prefix("column").is_some_and(|it| it.parse::<usize>().is_ok());
    let targets = Vec::from_iter(listed.iter().map(|idx| table.schema.field(*idx).name()));
    let misplaced = find_misplaced(&targets, names).find(|(_, name)| !is_invented(name));
    let Some((target, source)) = misplaced else { return Ok(listed) };
    if *columns == InsertColumns::All
        && let Ok(by_name) = table.find_assigned(names)
    {
        return Ok(by_name);
    }
    Err(Error::sql(format!("the column `{source}` of the file would be assigned to `{target}`"))
        .with_code(ErrorCode::DatatypeMismatch)
        .hint("to match columns by name: INSERT INTO ... BY NAME FROM ...")
        .hint(
            "to choose the column for each target, list them: INSERT INTO ... SELECT a, b FROM ...",
        ))
}

/// The pairs of a target and its source by position, where the source has the name of another
/// target.
pub(super) fn find_misplaced<'a>(
    targets: &'a [&'a String],
    sources: &'a [String],
) -> impl Iterator<Item = (&'a String, &'a String)> {
    targets.iter().copied().zip(sources).filter(move |(target, source)| {
        !target.eq_ignore_ascii_case(source)
            && targets.iter().any(|it| it.eq_ignore_ascii_case(source))
    })
}
