//! Apache Iceberg tables as DataFusion tables.
//!
//! ```text
//! metadata -> snapshot -> manifest list -> scan: prune manifests, read them, prune their files
//!                                                -> read the footers and the deletes of the rest
//!                                                -> ordinary datasets, scanned like any other
//! ```
//!
//! The metadata declares the schema, so no manifest is read until a scan needs it. A column is a
//! constant of a file if it is an identity partition, or if the file lacks it and it has a default.
//! Files with the same constant columns form one dataset.

mod deletes;
mod equality_deletes;
mod history;
mod provider;
mod pruning;

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field as ArrowField};
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;
use swath_common::error::{Error, Result};
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_common::notes::{Counts, FileNote, NoteKind};
use swath_common::units::unique_names;
use swath_formats::parquet::{ParquetLayout, TableView, variant};
use swath_formats::source_file::SourceFile;
use swath_storage::column_mapping::ColumnMapping;
use swath_storage::iceberg::{
    ContentFile, Field, Manifest, NameMapping, Snapshot, SnapshotChoice, TableFiles, TableSource,
    TableState, Transform, invalid, map_columns, unsupported,
};
use swath_storage::table_format::TableFormat;

use self::deletes::DeleteBudget;
pub(super) use self::history::history_table;
use super::cache::layout_cache::Layouts;
use super::options::AsOf;
use super::snapshot::data_files::{DataFileOpener, UntimedRunner, spell_column};
use super::snapshot::table_log::{VersionedTable, parse_timestamp_ms};
use super::{Dataset, DatasetFile, OpenRequest};

/// The estimated size of a value, for a snapshot that does not have the size of its files.
const VALUE_LEN_BYTES: u64 = 4;

/// One snapshot of an Iceberg table. Cheap to clone.
#[derive(Clone)]
pub(crate) struct IcebergTable(Arc<Inner>);

struct Inner {
    state: Arc<TableState>,
    snapshot: Option<Snapshot>,
    /// With the names that the statement sees.
    columns: Vec<Field>,
    mappings: Mappings,
    /// Oldest first.
    manifests: Vec<Manifest>,
    /// The files of each manifest, once it has been read.
    files: Vec<OnceLock<Vec<Arc<ContentFile>>>>,
    statistics: OnceLock<Statistics>,
    opener: DataFileOpener,
}

/// How to find some columns in files with field IDs, and in imported files without.
struct Mappings {
    by_id: Arc<ColumnMapping>,
    by_name: Option<Arc<ColumnMapping>>,
    names: Option<NameMapping>,
}

impl Mappings {
    fn new(state: &TableState, columns: &[Field], zone: &Arc<str>) -> Result<Self> {
        let map = |names: Option<&NameMapping>| {
            let mapping = map_columns(columns, names, zone);
            mapping.map(Arc::new).map_err(|reason| invalid(&state.metadata_file, reason))
        };
        let names = state.name_mapping()?;
        let by_name = names.as_ref().map(|names| map(Some(names))).transpose()?;
        Ok(Mappings { by_id: map(None)?, by_name, names })
    }

    /// Whether a field is NULL in imported files because the name mapping omits it.
    fn omits(&self, id: i32) -> bool {
        self.names.as_ref().is_some_and(|names| names.get(&id).is_none_or(Vec::is_empty))
    }

    fn apply(&self, file: DatasetFile, deleted_rows: Vec<u64>) -> DatasetFile {
        let lacks_ids = footer_of(&file).is_ok_and(|footer| !footer.has_field_ids());
        let mapping = self.by_name.as_ref().filter(|_| lacks_ids).unwrap_or(&self.by_id);
        file.with_view(TableView { mapping: Some(Arc::clone(mapping)), deleted_rows })
    }
}

fn footer_of(file: &DatasetFile) -> Result<&ParquetLayout> {
    let layout = file.layout.as_ref().map_err(Error::clone)?;
    layout.parquet().ok_or_else(|| invalid(&file.source.name, "it is not a Parquet file"))
}

impl fmt::Debug for IcebergTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let snapshot = self.0.snapshot.as_ref().map(|snapshot| snapshot.snapshot_id);
        write!(f, "IcebergTable({}, snapshot {snapshot:?})", self.0.state.name)
    }
}

impl VersionedTable for IcebergTable {
    fn column_names(&self) -> Vec<String> {
        self.0.columns.iter().map(|column| column.name.clone()).collect()
    }

    fn logical_types(&self) -> LogicalTypes {
        self.0.columns.iter().map(|column| column.field_type.logical_type()).collect()
    }

    fn file_totals(&self) -> (usize, u64) {
        let row_len = VALUE_LEN_BYTES * self.0.columns.len() as u64;
        let summarized = self.0.snapshot.as_ref().and_then(|it| it.count("total-files-size"));
        let estimate = || self.sum_listed(|it| it.row_count).unwrap_or(0).saturating_mul(row_len);
        let count = self.sum_listed(|manifest| manifest.file_count).unwrap_or(0);
        (count as usize, summarized.unwrap_or_else(estimate))
    }

    fn fingerprint(&self) -> String {
        let Inner { state, snapshot, columns, mappings, .. } = self.0.as_ref();
        format!(
            "{} {} {snapshot:?} {columns:?} {:?}",
            state.name, state.metadata_file, mappings.by_name
        )
    }

    fn open_all_files(&self) -> Result<Dataset> {
        let all = Vec::from_iter(0..self.0.manifests.len());
        let (data, deletes) = self.read_manifests(&all)?;
        let constants = self.common_partition_columns();
        let mut files = self.open_files(&data, &deletes, &DeleteBudget::unlimited())?;
        for (file, entry) in files.iter_mut().zip(&data) {
            file.partition_values = self.find_constants(entry, &constants)?.into();
        }
        let partitions = HashSet::<_>::from_iter(files.iter().map(|it| &it.partition_values));
        let partition_count = if constants.is_empty() { 0 } else { partitions.len() };
        Ok(self.0.opener.build_dataset(files, (self.0.columns.len(), &constants), partition_count))
    }
}

impl IcebergTable {
    /// Reads the metadata and the manifest list of the snapshot that a request asks for. Blocks.
    pub(super) fn open(
        source: &TableSource,
        request: &OpenRequest<'_>,
        zone: &Arc<str>,
        run_untimed: UntimedRunner,
    ) -> Result<Self> {
        let state = request.storage.load_iceberg_table(source)?;
        if let Some(note) = &state.note {
            request.notes.add(NoteKind::Layout, note);
        }
        let (snapshot, columns) = state.choose_snapshot(match &request.options.as_of {
            None => SnapshotChoice::Current,
            Some(AsOf::Version(id)) => SnapshotChoice::Id(*id),
            Some(AsOf::Name(name)) => SnapshotChoice::Named(name),
            Some(AsOf::Timestamp(text)) => SnapshotChoice::At(parse_timestamp_ms(text, zone)?),
        })?;
        let (snapshot, columns) = (snapshot.cloned(), name_columns(columns, request));
        let fields = columns
            .iter()
            .map(|it| ArrowField::new(&it.name, it.field_type.column_type(zone), true));
        let table = (TableFormat::Iceberg, state.name.as_str());
        let opener = DataFileOpener::new(request, table, fields.collect(), run_untimed)?;
        let listed = snapshot.as_ref().filter(|_| !request.selection.is_quick_sample());
        let manifests =
            listed.map(|it| state.read_manifest_list(it)).transpose()?.unwrap_or_default();
        let expected_count = listed.and_then(|snapshot| snapshot.count("total-data-files"));
        let table = IcebergTable(Arc::new(Inner {
            mappings: Mappings::new(&state, &columns, zone)?,
            files: manifests.iter().map(|_| OnceLock::new()).collect(),
            statistics: OnceLock::new(),
            state,
            snapshot,
            columns,
            manifests,
            opener,
        }));
        let file_count = table.sum_listed(|manifest| manifest.file_count);
        Counts::bump(&request.notes.counts().files_total, file_count.unwrap_or(0));
        // Writers may miscount in the summary, so the manifest list decides unless it is empty.
        if table.0.manifests.is_empty()
            && let Some(expected) = expected_count.filter(|count| *count > 0)
        {
            let reason = format!(
                "the manifest list is empty, but the snapshot counts {expected} data files"
            );
            return Err(invalid(&table.0.state.metadata_file, reason));
        }
        Ok(table)
    }

    fn data_manifests(&self) -> impl Iterator<Item = &Manifest> {
        self.0.manifests.iter().filter(|manifest| !manifest.has_deletes)
    }

    /// The sum of a count in the manifest list, if all manifests of data files have it.
    fn sum_listed(&self, count: impl Fn(&Manifest) -> Option<u64>) -> Option<u64> {
        self.data_manifests().try_fold(0_u64, |sum, it| Some(sum.saturating_add(count(it)?)))
    }

    /// The data files, oldest first, and the delete files of the manifests at some positions.
    /// Blocks.
    fn read_manifests(&self, positions: &[usize]) -> Result<(Files, Files)> {
        let Inner { state, manifests, files, opener, .. } = self.0.as_ref();
        let unread = Vec::from_iter(positions.iter().filter(|idx| files[**idx].get().is_none()));
        opener.read_each(&unread, state.files.is_remote, |idx| {
            state.read_manifest(&manifests[**idx]).map(|read| drop(files[**idx].set(read)))
        })?;
        let (mut data, mut deletes) = (Files::new(), Files::new());
        for idx in positions {
            let list = if manifests[*idx].has_deletes { &mut deletes } else { &mut data };
            list.extend(files[*idx].get().into_iter().flatten().cloned());
        }
        data.sort_by_key(|file| file.sequence_number);
        let mut paths = HashSet::with_capacity(data.len());
        match data.iter().find(|file| !paths.insert(file.path.as_str())) {
            Some(file) => {
                Err(invalid(&state.name, format!("the snapshot lists {} twice", file.path)))
            }
            None => Ok((data, deletes)),
        }
    }

    /// A Parquet file with its layout as stored. Blocks.
    fn open_file(&self, file: &ContentFile, layouts: &Layouts<'_>) -> Result<DatasetFile> {
        Ok(DatasetFile::from_source(self.find_file(file)?, layouts))
    }

    fn find_file(&self, file: &ContentFile) -> Result<Arc<SourceFile>> {
        let files = &self.0.state.files;
        let (location, name) = files.locate(&file.path)?;
        if let Some(feature) = &file.unsupported {
            return Err(unsupported(&name, feature));
        }
        let objects = files.objects_for(&location);
        let found = self.0.opener.find_file((location, &name), &objects)?;
        found.ok_or_else(|| TableFiles::missing_file(&name))
    }

    /// Data files with the columns of the table and without their deleted rows. Blocks.
    fn open_files(
        &self,
        data: &[Arc<ContentFile>],
        deletes: &[Arc<ContentFile>],
        budget: &DeleteBudget,
    ) -> Result<Vec<DatasetFile>> {
        let Inner { state, mappings, opener, .. } = self.0.as_ref();
        let sources = opener.read_each(data, state.files.is_remote, |it| self.find_file(it))?;
        let stored = opener.inspect_files(&sources, &opener.layouts())?;
        let deleted = deletes::find_deleted_rows(self, data, &stored, deletes, budget)?;
        Ok(stored.into_iter().zip(deleted).map(|(file, rows)| mappings.apply(file, rows)).collect())
    }

    /// Opens data files as one dataset for each set of constant columns. Blocks.
    fn open_datasets(
        &self,
        data: &[Arc<ContentFile>],
        deletes: &[Arc<ContentFile>],
        budget: &DeleteBudget,
    ) -> Result<Vec<Dataset>> {
        let columns = &self.0.columns;
        let mut groups: BTreeMap<Vec<usize>, Vec<DatasetFile>> = BTreeMap::new();
        for (mut file, entry) in self.open_files(data, deletes, budget)?.into_iter().zip(data) {
            let (mut constants, footer) =
                (self.partition_columns(entry.spec_id), footer_of(&file)?);
            self.check_nested_partitions(entry, footer, &file.source.name)?;
            for (idx, column) in columns.iter().enumerate() {
                let has_default = !column.initial_default.is_null() && !constants.contains(&idx);
                if has_default && footer.schema.column_with_name(&column.name).is_none() {
                    constants.push(idx);
                }
            }
            file.partition_values = self.find_constants(entry, &constants)?.into();
            groups.entry(constants).or_default().push(file);
        }
        let build = |(constants, files): (Vec<usize>, _)| {
            self.0.opener.build_dataset(files, (columns.len(), &constants), 0)
        };
        Ok(groups.into_iter().map(build).collect())
    }

    /// Rejects a file whose only value of a struct field is its partition value.
    fn check_nested_partitions(
        &self,
        entry: &ContentFile,
        footer: &ParquetLayout,
        name: &str,
    ) -> Result<()> {
        for (_, id) in self.identity_fields(entry.spec_id) {
            let path = Field::find_path(&self.0.columns, id).filter(|path| path.len() > 1);
            let names = path.map(|path| Vec::from_iter(path.iter().map(|it| it.name.clone())));
            if let Some(names) = names.filter(|names| !footer.has_leaf(names)) {
                let feature = format!("the partition field {} is not in the file", names.join("."));
                return Err(unsupported(name, feature));
            }
        }
        Ok(())
    }

    /// The position in a spec and the source ID of each of its identity transforms.
    fn identity_fields(&self, spec_id: i32) -> impl Iterator<Item = (usize, i32)> {
        let fields = self.0.state.metadata.partition_fields(spec_id).unwrap_or_default().iter();
        let identities = fields.enumerate().filter(|(_, it)| it.transform == Transform::Identity);
        identities.filter_map(|(position, field)| Some((position, field.source_id?)))
    }

    /// The columns that are identity partitions in a spec, in the order of the table.
    fn partition_columns(&self, spec_id: i32) -> Vec<usize> {
        let ids = self.identity_fields(spec_id);
        let mut columns = Vec::from_iter(
            ids.filter_map(|(_, id)| self.0.columns.iter().position(|it| it.id == id)),
        );
        columns.sort_unstable();
        columns.dedup();
        columns
    }

    /// The columns that are identity partitions of all data files.
    fn common_partition_columns(&self) -> Vec<usize> {
        let specs = HashSet::<i32>::from_iter(self.data_manifests().map(|it| it.spec_id));
        let common = specs.into_iter().map(|spec_id| self.partition_columns(spec_id)).reduce(
            |mut all, next| {
                all.retain(|column| next.contains(column));
                all
            },
        );
        common.unwrap_or_default()
    }

    fn find_constants(&self, file: &ContentFile, columns: &[usize]) -> Result<Vec<ScalarValue>> {
        let value = |idx: &usize| {
            let (column, data_type) =
                (&self.0.columns[*idx], self.0.opener.schema.field(*idx).data_type());
            self.find_partition_value(file, column, data_type)
                .unwrap_or_else(|| self.default_of(column, data_type))
        };
        columns.iter().map(value).collect()
    }

    fn default_of(&self, field: &Field, data_type: &DataType) -> Result<ScalarValue> {
        field
            .default_value(data_type)
            .map_err(|reason| invalid(&self.0.state.metadata_file, reason))
    }

    /// The value of a field in all rows of a file, if it is an identity partition.
    fn find_partition_value(
        &self,
        file: &ContentFile,
        field: &Field,
        data_type: &DataType,
    ) -> Option<Result<ScalarValue>> {
        let (position, _) = self.identity_fields(file.spec_id).find(|(_, id)| *id == field.id)?;
        let value = match &file.partition[position] {
            Some(value) => {
                field.field_type.as_primitive().and_then(|it| it.to_scalar(value, data_type))
            }
            None => ScalarValue::try_new_null(data_type).ok(),
        };
        let mismatch = || format!("a partition value does not fit the type of `{}`", field.name);
        Some(value.ok_or_else(|| invalid(&self.0.state.name, mismatch())))
    }
}

type Files = Vec<Arc<ContentFile>>;

/// The columns under names that differ by more than case, with the notes about them.
fn name_columns(columns: &[Field], request: &OpenRequest<'_>) -> Vec<Field> {
    let names = unique_names(columns.iter().map(|column| column.name.clone()));
    let rename = |(column, unique): (&Field, String)| {
        let name = spell_column(request, &unique);
        if unique != column.name {
            let message =
                format!("column `{}` is read as `{name}`: another has the same name", column.name);
            request.notes.add_file_note(&FileNote::new(NoteKind::Renamed, message).about([&*name]));
        }
        if column
            .field_type
            .logical_type()
            .is_some_and(|logical_type| logical_type != LogicalType::Uuid)
        {
            request.notes.add_file_note(&variant::json_note(&name));
        }
        Field { name, ..column.clone() }
    };
    columns.iter().zip(names).map(rename).collect()
}
