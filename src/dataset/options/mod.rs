//! Read options: the named arguments in `read_csv('path', delim => ';', ...)` and similar calls.

mod declarations;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::unique_names;
use swath_common::values::parse::LeadingZeros;
use swath_formats::{FileColumn, FormatOptions, InputFormat};
use swath_storage::table_format::TableFormat;

pub use self::declarations::{OPTIONS, OptionDoc};
use self::values::Given;
pub use self::values::{OptionValue, is_time_format};
use super::columns::earlier_loads::EarlierLoads;
use super::partitions::path_keys::PathTemplate;
use super::provider::FILENAME;
use super::schema_merge::compared::ComparedFiles;
use super::snapshot::subset::FileSubset;

/// Reads a list of locations as `FROM 'location'` reads one.
pub const READ_ANY_FORMAT: &str = "__swath_read";

/// Reads a location of any format, with `duckdb_names`. Stored definitions contain this name.
pub const READ_WITH_DUCKDB_NAMES: &str = "__swath_read_with_duckdb_names";

/// Parses the name of a SQL type.
pub type ParseType<'a> = &'a dyn Fn(&str) -> Result<(DataType, Option<LogicalType>)>;

/// The read options of all formats.
#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    /// The options that are passed to the file formats.
    pub format: FormatOptions,
    /// Types that the user gave to columns, by lower-case name.
    pub types: BTreeMap<String, DataType>,
    /// The new names of columns, by their lower-case names in the files.
    pub renames: BTreeMap<String, String>,
    /// Types that the user gave to the first columns, in their order.
    pub types_in_order: Vec<DataType>,
    /// The logical types among `types`.
    pub logical_types: BTreeMap<String, LogicalType>,
    /// Those of `types_in_order`.
    pub logical_types_in_order: LogicalTypes,
    /// Set if `types_in_order` is only a default: the columns that the call gives a type by name.
    pub overridden_defaults: Option<BTreeSet<String>>,
    /// The columns whose entry in `types` is only a default.
    pub default_types: BTreeSet<String>,
    /// The columns whose entry in `types` follows from how the statement uses them.
    pub types_from_use: BTreeSet<String>,
    /// The lower-case names of the fields that meet a VARCHAR column, and so keep their text.
    pub string_fields: BTreeSet<String>,
    /// The types that inference may choose besides VARCHAR, if not all.
    pub type_candidates: Option<Vec<DataType>>,
    /// The DECIMAL columns that the statement assigns fields to or compares them with, by the
    /// lower-case name of the field, which must not lose its digits to DOUBLE on the way.
    pub counterparts: BTreeMap<String, DataType>,
    /// The lower-case names of the fields that are read as the REAL or DOUBLE column that stores them.
    pub exact_fields: BTreeSet<String>,
    /// The files to read instead of all that the location has.
    pub subset: Option<Arc<FileSubset>>,
    /// Set if these are the new files of a COPY INTO.
    pub earlier_loads: Option<Arc<EarlierLoads>>,
    /// Set if `diff` compares these files with other text files.
    pub compared_files: Option<Arc<ComparedFiles>>,
    /// Adds the column `filename`.
    pub filename: bool,
    /// The name of that column, as in `filename => 'source'`.
    pub filename_alias: Option<String>,
    /// Adds the column `file_row_number`.
    pub file_row_number: bool,
    /// `hive_partitioning => false` ignores `key=value` directories.
    pub no_partitions: bool,
    /// The template that finds further partition keys in paths.
    pub path_keys: Option<Arc<PathTemplate>>,
    /// `hive_types_autocast => false` reads partition keys as VARCHAR.
    pub string_partitions: bool,
    /// `schema => 'first'`: the columns of the first file alone.
    pub first_schema: bool,
    /// Whether the result describes each file, so that files must not share their type evidence.
    pub describes_files: bool,
    /// `ignore_table_log`: the data files of a table format may be read as plain files.
    pub ignore_table_log: bool,
    /// The format that the location must have, as in `delta_scan`.
    pub table_format: Option<TableFormat>,
    /// The version of a table to read, if not the latest.
    pub as_of: Option<AsOf>,
    /// The options in the call that only some formats have.
    pub format_specific: Vec<&'static str>,
    /// The options of a call of `sniff_csv`, which shows them.
    pub as_written: Option<String>,
}

/// Time travel: which version of a table is read.
#[derive(Debug, Clone)]
pub enum AsOf {
    /// For Iceberg, the ID of a snapshot.
    Version(i64),
    /// A branch or a tag.
    Name(String),
    /// In the session time zone, unless it has an offset.
    Timestamp(String),
}

impl ReadOptions {
    /// The initial options of a table function such as `read_csv`, if a format has that function.
    pub fn for_function(name: &str) -> Option<Self> {
        if name == READ_ANY_FORMAT {
            return Some(ReadOptions::default());
        }
        if name == READ_WITH_DUCKDB_NAMES {
            let mut options = ReadOptions::default();
            options.format.csv.has_duckdb_names = true;
            return Some(options);
        }
        let table_format = match name {
            "delta_scan" => Some(TableFormat::Delta),
            "iceberg_scan" => Some(TableFormat::Iceberg),
            _ => None,
        };
        let format =
            table_format.map(|_| InputFormat::Parquet).or(InputFormat::for_function(name))?;
        let mut options = ReadOptions { table_format, ..ReadOptions::default() };
        options.format.format = Some(format);
        Some(options)
    }

    /// Whether reading the location as plain files would ignore what the user asked for.
    pub(crate) fn requires_log(&self) -> bool {
        self.table_format.is_some() || self.as_of.is_some()
    }

    /// The keys of `path_keys` by which a directory can be pruned before it is listed.
    pub fn template_directory_keys(&self) -> impl Iterator<Item = &str> {
        self.path_keys.iter().flat_map(|template| template.directory_keys())
    }

    /// The name of the column that `filename` adds.
    pub fn filename_column(&self) -> &str {
        self.filename_alias.as_deref().unwrap_or(FILENAME)
    }

    /// Lets a column of the table take precedence over the one that `filename` adds.
    ///
    /// # Errors
    /// When the user chose the name, and so expects paths in that column.
    pub(crate) fn resolve_filename(&mut self, has_column: impl Fn(&str) -> bool) -> Result<()> {
        if let Some(alias) = self.filename_alias.as_deref().filter(|it| has_column(it)) {
            return Err(Error::sql(format!(
                "column `{alias}` in option `filename` already exists"
            ))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("choose another name for the column of paths"));
        }
        self.filename &= !has_column(self.filename_column());
        Ok(())
    }

    /// Turns the options that are set so far into defaults, which later ones override.
    pub fn mark_as_defaults(&mut self) {
        // Defaults are for whichever files they fit, so none is reported as ignored.
        self.format_specific.clear();
        self.overridden_defaults = (!self.types_in_order.is_empty()).then(BTreeSet::new);
        self.default_types = self.types.keys().cloned().collect();
    }

    /// Removes the types that are only defaults, and keeps those of the call.
    fn remove_default_types(&mut self) {
        if self.overridden_defaults.take().is_some() {
            self.types_in_order.clear();
            self.logical_types_in_order.clear();
        }
        for name in std::mem::take(&mut self.default_types) {
            self.types.remove(&name);
            self.logical_types.remove(&name);
        }
    }

    /// Sets one option by name.
    ///
    /// # Errors
    /// When there is no such option, or the value is of the wrong kind.
    pub fn set(
        &mut self,
        name: &str,
        value: &OptionValue,
        parse_type: ParseType<'_>,
    ) -> Result<()> {
        let option = OptionDoc::find(name)?;
        if !option.is_universal {
            self.format_specific.extend([option.name]);
        }
        (option.set)(self, Given { name, value, parse_type })
    }

    /// Adds a note for each option in the call that none of these formats honors. It is not an
    /// error, because a location may hold other formats tomorrow.
    pub(super) fn report_ignored(&self, formats: &BTreeSet<InputFormat>, notes: &Notes) {
        let given = OPTIONS.iter().filter(|option| self.format_specific.contains(&option.name));
        for option in given.filter(|option| !formats.iter().any(|f| option.applies_to(*f))) {
            let formats: Vec<String> = formats.iter().map(ToString::to_string).collect();
            let (name, formats) = (option.name, formats.join(" and "));
            notes.add(
                NoteKind::Dialect,
                format!("option `{name}` has no effect on {formats} files"),
            );
        }
    }

    /// What `01234` means in a column whose numeric type is given. Only a type that the user has
    /// given to the file says that the zero is padding.
    pub(crate) fn leading_zeros(&self, column: &str) -> LeadingZeros {
        if !self.types_from_use.contains(&column.to_lowercase()) {
            LeadingZeros::Accept
        } else if self.earlier_loads.as_ref().is_some_and(|it| it.has_inferred_numbers(column)) {
            LeadingZeros::Reject
        } else {
            LeadingZeros::TwoDigits
        }
    }

    /// Assigns the positional types to the columns of a file.
    ///
    /// # Errors
    /// When there are more types than columns.
    pub(crate) fn name_types(&mut self, columns: &[FileColumn]) -> Result<()> {
        let types = std::mem::take(&mut self.types_in_order);
        if types.len() > columns.len() {
            return Err(Error::sql(format!(
                "{} types were specified, but the first file has {}",
                types.len(),
                swath_common::units::format_counted(columns.len() as u64, "column")
            ))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("to set types by column name: types => {'price': 'DOUBLE'}"));
        }
        let names = unique_names(columns.iter().map(|column| column.name.clone()));
        let mut logical_types = std::mem::take(&mut self.logical_types_in_order).into_iter();
        let overridden = self.overridden_defaults.take().unwrap_or_default();
        for (name, data_type) in names.iter().zip(types) {
            let logical_type = logical_types.next().flatten();
            if !overridden.contains(&name.to_lowercase()) {
                self.declare_type(name, data_type, logical_type);
            }
        }
        Ok(())
    }

    fn declare_type(&mut self, name: &str, data_type: DataType, logical_type: Option<LogicalType>) {
        let name = name.to_lowercase();
        match logical_type {
            Some(declared) => self.logical_types.insert(name.clone(), declared),
            None => self.logical_types.remove(&name),
        };
        self.default_types.remove(&name);
        self.types.insert(name, data_type);
    }
}
