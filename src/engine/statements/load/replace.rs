//! ON_CHANGED 'replace': deletes the rows of the earlier versions of changed files, and adds those
//! of all new files, as one change of the table.
//!
//! A row belongs to a file if it has the `filename` under which the record says that the file was
//! loaded. Invariant: no row is deleted whose name another loaded file has too.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, UInt64Type};
use datafusion::catalog::TableProvider;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, cast, ident, lit};
use futures::TryStreamExt;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::row_edits::{ROW_ID, RowEdits, split_row_id};
use swath_common::units::format_counted;
use swath_sql::statement::change::Verb;
use swath_sql::statement::copy::CopyInto;
use swath_storage::load_record::hash;

use super::columns::TargetKind;
use super::loader::Loader;
use super::new_files::{Change, NewFiles, Status};
use super::plan_assigned;
use super::rejects::delete_replaced_rejects;
use super::rows::AssignedRows;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::batches::Batches;
use crate::runtime::read_set::ReadSet;
use crate::runtime::remote::Remote;
use crate::runtime::shared::blocking;
use crate::statements::find_table::find_table;
use crate::table::change::{ChangeTarget, ChangeWriter};
use crate::table::unique::OldRows;
use crate::table::validator::{Validator, conform};
use crate::write::writer::counted;

const RELOAD_HINT: &str = "DELETE the rows that are out of date, and then use ON_CHANGED 'reload'";

/// A changed file that the query selects.
struct ReplacedFile<'a> {
    name: &'a str,
    /// The hashes of the names under which its versions were loaded.
    earlier_names: HashSet<u64>,
    /// Whether the rows of its last version are known to have one of them.
    has_named_rows: bool,
}

pub(super) async fn replace_rows(
    planner: &mut Planner<'_>,
    loader: Loader,
    copy: &CopyInto,
    kind: TargetKind,
    request: Request<'_>,
) -> Result<Planned> {
    // Row IDs exist only in this process.
    planner.executor.remote = Remote::default();
    planner.executor.files.select_all();
    planner.inherited.read_set = Some(ReadSet::default());
    let table = find_table(planner, &copy.table).await?;
    let ChangeTarget { definition, rows, mut writer } = table.change(planner, Verb::Merge).await?;
    let (loader, plan) = plan_assigned(planner, loader, copy, (&definition, kind), request).await?;
    let Some(AssignedRows { plan, table: definition, has_additions, positions }) = plan else {
        return loader.finish_empty(planner).await;
    };
    if has_additions {
        writer.add_columns(&definition)?;
    }
    let position = loader.selection.name_column.ok_or_else(no_filename_error)?;
    let column = definition.columns[positions[position]].field.name();
    if rows.schema().column_with_name(column).is_none() {
        let reason = format!("the table has no column `{column}` with the names of their files");
        return Err(Error::sql(format!("cannot replace earlier rows: {reason}"))
            .with_code(ErrorCode::UndefinedColumn)
            .hint(RELOAD_HINT));
    }
    let name = cast(ident(column), DataType::Utf8View);
    let files = list_replaced(&loader.files, |name| loader.takes(name))?;
    writer.set_load(loader.to_load()?)?;

    let mut validator = Validator::compile(planner, &definition).await?;
    let names = find_stored_names(planner, &rows, &name, &files).await?;
    let (mut deleted_count, mut count) = (0, 0);
    if !names.is_empty() {
        let old = scan(&rows)?.filter(name.in_list(names, false))?.project([ident(ROW_ID)])?;
        let mut batches = run(planner, old.sort_by([ident(ROW_ID)])?).await?;
        while let Some(batch) = batches.try_next().await? {
            let ids = Arc::clone(batch.column(0));
            deleted_count += batch.num_rows() as u64;
            validator.keys.remove_rows(Arc::clone(&ids))?;
            writer = blocking(move || delete_rows(writer, &ids)).await?;
        }
    }
    let named = |error| loader.explain(planner, error);
    let mut batches = planner.executor.execute_lazily(Arc::clone(&plan), plan.schema());
    while let Some(batch) = batches.try_next().await.map_err(named)? {
        let batch = validator.validate(batch).map_err(named)?;
        let batch = conform(batch.columns(), &definition.schema)?;
        count += batch.num_rows() as u64;
        writer = blocking(move || writer.insert(batch).map(|()| writer)).await?;
    }
    validator.keys.run(planner, OldRows::All(rows)).await.map_err(named)?;
    let staged = blocking(move || writer.stage()).await?;
    if !files.is_empty() && !loader.files.options.is_dry_run {
        let files = format_counted(files.len() as u64, "changed file");
        let message =
            format!("deleted {} of {files}", format_counted(deleted_count, "earlier row"));
        planner.executor.notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
    }
    if let Some(dry_run) = loader.prepare_commit(planner, count).await? {
        return Ok(dry_run);
    }
    staged.commit().await?;
    if let Err(error) = Box::pin(delete_replaced_rejects(planner, &loader)).await {
        let message =
            format!("the rejected rows of the earlier versions remain: {}", error.message());
        planner.executor.notes.add(NoteKind::NotWritten, message);
    }
    counted(count as i64).map(Planned::from_batch)
}

pub(super) fn no_filename_error() -> Error {
    Error::sql("ON_CHANGED 'replace' needs a column with the `filename` of each row")
        .hint("select it unchanged: COPY INTO ... FROM (SELECT *, filename FROM ...)")
}

/// Such a query could skip new rows because of those that are about to be deleted.
pub(super) fn reads_target_error() -> Error {
    Error::unsupported("ON_CHANGED 'replace' with a query that reads the target").hint(RELOAD_HINT)
}

fn cannot_replace(file: &str, reason: &str) -> Error {
    Error::data(format!("cannot replace the rows of {file}: {reason}"))
        .at(Place::file(file))
        .hint(RELOAD_HINT)
}

fn list_replaced(
    new: &NewFiles,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<ReplacedFile<'_>>> {
    // For each name, the one lineage whose rows have it.
    let mut owners: HashMap<u64, Option<u64>> = HashMap::new();
    for entry in &new.history.entries {
        owners.entry(entry.name).or_insert(Some(entry.lineage)).take_if(|it| *it != entry.lineage);
    }
    let listed = || new.files.iter().zip(&new.statuses);
    let loaded = listed().filter(|(_, status)| status.is_loaded());
    let loaded: HashMap<_, _> = loaded.map(|(it, _)| (it.entry.lineage, &it.file.name)).collect();
    let mut replaced = Vec::new();
    for (idx, (file, status)) in listed().enumerate() {
        let (name, lineage) = (file.file.name.as_str(), file.entry.lineage);
        if !matches!(status, Status::Changed(_)) || !new.is_candidate(idx) || !is_selected(name) {
            continue;
        }
        if *status == Status::Changed(Change::Rewritten) {
            return Err(cannot_replace(name, "it was written in place of other files"));
        }
        if let Some(other) = loaded.get(&lineage) {
            return Err(cannot_replace(name, &format!("its earlier version is now {other}")));
        }
        let last = new.history.get(lineage).max_by_key(|it| it.generation);
        let mut earlier_names: HashSet<u64> = new.history.get(lineage).map(|it| it.name).collect();
        // Entries of versions 1 and 2 have no name.
        if earlier_names.remove(&0) || earlier_names.is_empty() {
            earlier_names.insert(hash(name));
        }
        if earlier_names.iter().filter_map(|it| owners.get(it)).any(|it| *it != Some(lineage)) {
            return Err(cannot_replace(name, "another file or sheet was loaded under its name"));
        }
        let has_named_rows = last.is_some_and(|it| it.has_named_rows);
        replaced.push(ReplacedFile { name, earlier_names, has_named_rows });
    }
    Ok(replaced)
}

/// The values of the column `name` that belong to earlier versions of the files.
async fn find_stored_names(
    planner: &Planner<'_>,
    rows: &Arc<dyn TableProvider>,
    name: &Expr,
    files: &[ReplacedFile<'_>],
) -> Result<Vec<Expr>> {
    let is_known = |file: &ReplacedFile<'_>| {
        file.has_named_rows && file.earlier_names.iter().all(|it| *it == hash(file.name))
    };
    if files.iter().all(is_known) {
        return Ok(files.iter().map(|file| lit(file.name)).collect());
    }
    let distinct = scan(rows)?.project([name.clone().alias("name")])?.distinct()?;
    let (mut batches, mut stored) = (run(planner, distinct).await?, HashMap::new());
    while let Some(batch) = batches.try_next().await? {
        let names = batch.column(0).as_string_view().iter().flatten();
        stored.extend(names.map(|name| (hash(name), name.to_string())));
    }
    let mut names = Vec::new();
    for file in files {
        let count = names.len();
        names.extend(file.earlier_names.iter().filter_map(|it| Some(lit(stored.get(it)?))));
        if names.len() == count && !file.has_named_rows {
            return Err(cannot_replace(file.name, "no row of the table has its name"));
        }
    }
    Ok(names)
}

fn scan(rows: &Arc<dyn TableProvider>) -> Result<LogicalPlanBuilder> {
    Ok(LogicalPlanBuilder::scan("target", provider_as_source(Arc::clone(rows)), None)?)
}

async fn run(planner: &Planner<'_>, query: LogicalPlanBuilder) -> Result<Batches> {
    planner.executor.stream_rows(planner.plan_declared(&query.build()?).await?).await
}

fn delete_rows(mut writer: Box<dyn ChangeWriter>, ids: &ArrayRef) -> Result<Box<dyn ChangeWriter>> {
    let ids = ids.as_primitive::<UInt64Type>().values();
    for ids in ids.chunk_by(|a, b| split_row_id(*a).0 == split_row_id(*b).0) {
        let edits = RowEdits {
            positions: ids.iter().map(|id| split_row_id(*id).1).collect(),
            is_deleted: BooleanBuffer::new_set(ids.len()),
            columns: Vec::new(),
        };
        writer.edit(split_row_id(ids[0]).0, edits)?;
    }
    Ok(writer)
}
