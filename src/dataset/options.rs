//! Read options: the named arguments in `read_csv('path', delim => ';', ...)` and similar calls.
//!
//! [`OPTIONS`] is the one source for the `--csv-*` flags, completion, suggestions and the table in
//! `docs/reference/options.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::format::{Item, StrftimeItems};
use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Result, nearest};
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::unique_names;
use swath_common::values::parse::LeadingZeros;
use swath_formats::csv::dialect::{Ragged, TotalRows, one_byte};
use swath_formats::csv::reader::RECORD_LEN_MAX_BYTES;
use swath_formats::csv::reject::OnError;
use swath_formats::excel::{CellRange, MergedFill, SheetChoice};
use swath_formats::{FileColumn, FormatOptions, InputFormat};
use swath_storage::table_format::TableFormat;

use super::columns::earlier_loads::EarlierLoads;
use super::partitions::path_keys::PathTemplate;
use super::provider::FILENAME;
use super::schema_merge::compared::ComparedFiles;
use super::snapshot::subset::FileSubset;

/// No record can be longer: offsets within one have 32 bits.
const RECORD_LEN_LIMIT: i64 = i32::MAX as i64;

/// Reads a list of locations as `FROM 'location'` reads one.
pub const READ_ANY_FORMAT: &str = "__swath_read";

/// Reads a location of any format, with `duckdb_names`. Stored definitions contain this name.
pub const READ_WITH_DUCKDB_NAMES: &str = "__swath_read_with_duckdb_names";

/// Parses the name of a SQL type.
pub type ParseType<'a> = &'a dyn Fn(&str) -> Result<(DataType, Option<LogicalType>)>;

/// The value of one option.
#[derive(Debug, Clone, PartialEq)]
pub enum OptionValue {
    /// `'text'`.
    Text(String),
    /// A number.
    Number(i64),
    /// `true` or `false`.
    Flag(bool),
    /// `['a', 'b']`.
    List(Vec<String>),
    /// `{'column': 'TYPE'}`.
    Map(Vec<(String, String)>),
    /// `NULL`.
    Null,
}

impl OptionValue {
    /// Parses the value of a command-line flag: `;`, `true`, `a,b`, `id=BIGINT,day=DATE`.
    ///
    /// # Errors
    /// When the option expects another kind of value.
    pub fn parse(option: &OptionDoc, text: &str) -> Result<Self> {
        let wanted = match option.value {
            "BOOL" => "true or false",
            "MAP" => "of the form name=TYPE,name=TYPE",
            _ => "a number",
        };
        let fail = || wrong(option.name, wanted, &OptionValue::Text(text.into()));
        Ok(match option.value {
            "BOOL" => match text {
                "true" => OptionValue::Flag(true),
                "false" => OptionValue::Flag(false),
                _ if option.name == FILENAME => OptionValue::Text(text.to_string()),
                _ => return Err(fail()),
            },
            "LINES" | "ROWS" | "BYTES" | "NUMBER" => {
                OptionValue::Number(text.parse().map_err(|_| fail())?)
            }
            "LIST" => OptionValue::List(text.split(',').map(str::to_string).collect()),
            // As in `read_csv`: `{'year': 'VARCHAR'}`.
            "MAP" if text.trim().starts_with('{') => {
                let plain = |text: &str| text.trim().trim_matches(['\'', '"']).to_string();
                let pairs = text.trim().trim_matches(['{', '}']);
                let pairs = split_types(pairs).into_iter().map(|pair| {
                    let (name, type_name) = pair.split_once(':')?;
                    Some((plain(name), plain(type_name)))
                });
                OptionValue::Map(pairs.collect::<Option<_>>().ok_or_else(fail)?)
            }
            "MAP" if !text.contains('=') => OptionValue::List(split_types(text)),
            "MAP" => {
                let pairs = split_types(text).into_iter().map(|pair| {
                    let (name, type_name) = pair.split_once('=')?;
                    Some((name.to_string(), type_name.to_string()))
                });
                OptionValue::Map(pairs.collect::<Option<_>>().ok_or_else(fail)?)
            }
            _ => OptionValue::Text(text.to_string()),
        })
    }
}

/// Splits `a=INT,b=DECIMAL(10,2)` at the commas between types.
fn split_types(text: &str) -> Vec<String> {
    let mut open_count = 0;
    let parts = text.split(|byte| {
        open_count += i32::from(byte == '(') - i32::from(byte == ')');
        byte == ',' && open_count == 0
    });
    parts.map(str::to_string).collect()
}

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

/// One option, for help, flags and "did you mean".
#[derive(Debug)]
pub struct OptionDoc {
    /// The name.
    pub name: &'static str,
    /// The values it takes, as help shows them.
    pub value: &'static str,
    /// What it does, followed by its default in square brackets if it has one.
    pub help: &'static str,
    /// Whether it has a `--csv-*` flag because it describes CSV files.
    pub csv: bool,
    /// Whether it applies to all formats. For the others, each format says whether it does.
    is_universal: bool,
}

impl OptionDoc {
    fn applies_to(&self, format: InputFormat) -> bool {
        self.is_universal
            || REJECT_OPTIONS.contains(&self.name)
            || format.reader().takes_option(self.name)
    }

    /// The option with this name or synonym.
    ///
    /// # Errors
    /// When there is none.
    pub fn find(name: &str) -> Result<&'static Self> {
        let name_used = canonical_name(&name.to_lowercase()).to_string();
        OPTIONS.iter().find(|option| option.name == name_used).ok_or_else(|| unknown(name))
    }
}

const fn csv(name: &'static str, value: &'static str, help: &'static str) -> OptionDoc {
    OptionDoc { name, value, help, csv: true, is_universal: false }
}

const fn any(name: &'static str, value: &'static str, help: &'static str) -> OptionDoc {
    OptionDoc { name, value, help, csv: false, is_universal: true }
}

const fn some(name: &'static str, value: &'static str, help: &'static str) -> OptionDoc {
    OptionDoc { name, value, help, csv: false, is_universal: false }
}

/// Other names for options, most of them DuckDB's.
const SYNONYMS: [(&str, &str); 17] = [
    ("sep", "delim"),
    ("delimiter", "delim"),
    ("separator", "delim"),
    ("null", "nullstr"),
    ("column_names", "names"),
    ("decimal_separator", "decimal"),
    ("date_format", "dateformat"),
    ("timestamp_format", "timestampformat"),
    ("strict_mode", "strict"),
    ("maximum_line_size", "max_line_size"),
    ("maximum_sample_files", "files_to_sniff"),
    ("dtypes", "types"),
    ("column_types", "types"),
    ("hive_types", "types"),
    ("store_rejects", "ignore_errors"),
    ("snapshot_from_id", "version"),
    ("snapshot_from_timestamp", "timestamp"),
];

/// The options that skip an unreadable file of any format.
const REJECT_OPTIONS: [&str; 2] = ["on_error", "ignore_errors"];

fn canonical_name(lower: &str) -> &str {
    SYNONYMS.iter().find(|(synonym, _)| *synonym == lower).map_or(lower, |(_, name)| name)
}

/// All options.
pub const OPTIONS: [OptionDoc; 62] = [
    csv("delim", "TEXT", "Field delimiter, of one or more characters; '' for none [detected]"),
    csv("quote", "BYTE", "Quote character; '' for none [detected]"),
    csv(
        "escape",
        "BYTE",
        "Character that escapes a quote inside a quoted field, if quotes are not doubled [detected]",
    ),
    csv("comment", "BYTE", "Character that starts a comment line [detected]"),
    csv("header", "BOOL", "Whether the first record contains the column names [detected]"),
    csv("skip", "LINES", "Number of lines to skip before the header [detected]"),
    csv("skip_footer", "LINES", "Number of lines to skip at the end of each file [detected]"),
    csv(
        "totals",
        "MODE",
        "Rows that add up other rows: 'skip' or 'keep' [only a labeled last total is skipped]",
    ),
    csv("encoding", "NAME", "Character encoding, such as windows-1252 or utf-16le [detected]"),
    csv("names", "LIST", "Names of the first columns, in order"),
    csv(
        "normalize_names",
        "BOOL",
        "Turn the names in the header into lower-case identifiers, such as net_total [false]",
    ),
    csv(
        "duckdb_names",
        "BOOL",
        "Number the columns that have no name from 0, as DuckDB does [false]",
    ),
    csv(
        "nullstr",
        "LIST",
        "Strings to read as NULL in every column [NA, NULL, - and similar, except in VARCHAR columns]",
    ),
    csv("decimal", "BYTE", "Decimal separator: '.' or ',' [detected]"),
    csv("thousands", "BYTE", "Thousands separator [detected]"),
    csv(
        "units",
        "LIST",
        "Prefixes or suffixes to strip from numbers, such as $,% (5% is read as 5) [detected currencies]",
    ),
    csv("dateformat", "FORMAT", "Date format, such as %d/%m/%Y [detected]"),
    csv("timestampformat", "FORMAT", "Timestamp format, such as %d/%m/%Y %H:%M:%S [detected]"),
    csv("all_varchar", "BOOL", "Disable type inference and read every column as VARCHAR [false]"),
    csv(
        "ragged",
        "WORD",
        "How to handle rows with the wrong number of fields: error, pad or reject [error]",
    ),
    csv("strict", "BOOL", "If false, keep stray quotes as data and pad or truncate rows [true]"),
    csv(
        "on_error",
        "WORD",
        "How to handle values that do not match the column type: error, null or reject, which also skips unreadable files [error]",
    ),
    csv("max_rejects", "ROWS", "Fail if more than this many rows are rejected [unlimited]"),
    csv("max_line_size", "BYTES", "Maximum size of a record [64 MiB]"),
    csv(
        "sample_size",
        "ROWS",
        "Number of rows to sample for type inference; -1 for all [start, middle and end of the file]",
    ),
    some(
        "new_line",
        "TEXT",
        "Line ending: \\r, or \\n and \\r\\n, which each accept both [detected]",
    ),
    some("maximum_object_size", "BYTES", "Raises max_line_size, the maximum size of an object"),
    some(
        "maximum_depth",
        "NUMBER",
        "Objects and arrays at this depth are read as JSON strings; columns have depth 1 [-1]",
    ),
    some(
        "binary_as_string",
        "BOOL",
        "Read binary columns without a logical type as VARCHAR [false]",
    ),
    some("auto_type_candidates", "LIST", "Types that inference may choose, besides VARCHAR [all]"),
    some(
        "sheet",
        "TEXT",
        "Name of the sheet, its position from 1, a list of names, or * for all, with a column sheet [the first with values]",
    ),
    some("table", "NAME", "Table or view of an SQLite file [its only one]"),
    some("sheet_column", "NAME", "Add a column of this name for the name of the sheet"),
    some("range", "TEXT", "Cells to read, such as B3:F100, B:F or B3 [all]"),
    some(
        "fill_merged",
        "BOOL",
        "Repeat the value of merged cells: in all columns, in none, or in a list of columns [labels only]",
    ),
    some(
        "stop_at_empty",
        "BOOL",
        "Stop at the first empty row after the first row of data [false]",
    ),
    any("types", "MAP", "Column types, by name or as a list in column order [detected]"),
    any("rename", "MAP", "New names for columns, such as {'Country/Region': 'country'}"),
    any(
        "schema",
        "WORD",
        "Which columns to read: union (those of all files) or first (those of the first file) [union]",
    ),
    any(
        "filename",
        "BOOL",
        "Add a filename column with the path of each file; a string gives it another name [false]",
    ),
    any(
        "file_row_number",
        "BOOL",
        "Add a file_row_number column that counts the rows of each file from 0 [false]",
    ),
    any("hive_partitioning", "BOOL", "Read key=value directory names as columns [true]"),
    any(
        "path_keys",
        "TEXT",
        "Template that reads parts of paths as partition keys, such as {model}/{day}.csv",
    ),
    any("hive_types_autocast", "BOOL", "Infer the types of partition keys [true]"),
    any(
        "version",
        "NUMBER",
        "Version of a Delta Lake table, or snapshot ID, branch or tag of an Iceberg table [the latest]",
    ),
    any(
        "timestamp",
        "TEXT",
        "Read the version of a Delta Lake or Iceberg table that was current at this time",
    ),
    any(
        "ignore_table_log",
        "BOOL",
        "Read all files of a Delta Lake, Iceberg, Hudi or Spark table, including deleted and uncommitted rows [false]",
    ),
    any(
        "columns",
        "MAP",
        "Column types by name; also sets the column names if the file has no header",
    ),
    any(
        "union_by_name",
        "BOOL",
        "Accepted for compatibility; columns are always matched by name [true]",
    ),
    any(
        "compression",
        "WORD",
        "Accepted for compatibility; compression is always detected from the content",
    ),
    any(
        "allow_moved_paths",
        "BOOL",
        "Accepted for compatibility; an Iceberg table that was moved is always read where it is",
    ),
    any(
        "auto_detect",
        "BOOL",
        "Accepted for compatibility; options that are not specified are always detected",
    ),
    some(
        "format",
        "WORD",
        "Accepted for compatibility; the layout of a JSON file is always detected",
    ),
    some(
        "records",
        "BOOL",
        "Accepted for compatibility; the keys of objects are always columns [true]",
    ),
    any("parallel", "BOOL", "Accepted for compatibility; results do not depend on threads"),
    any("buffer_size", "BYTES", "Accepted for compatibility; buffers grow as needed"),
    any(
        "files_to_sniff",
        "NUMBER",
        "Accepted for compatibility; every file that is read is inspected",
    ),
    any("can_have_nan", "BOOL", "Accepted for compatibility; statistics always allow for NaN"),
    any(
        "map_inference_threshold",
        "NUMBER",
        "Accepted for compatibility if it is -1; objects are never inferred as MAP",
    ),
    any(
        "field_appearance_threshold",
        "NUMBER",
        "Accepted for compatibility if it is 0; rare keys are always kept",
    ),
    some("ignore_errors", "BOOL", "DuckDB's name for on_error => 'reject' [false]"),
    some("null_padding", "BOOL", "DuckDB's name for ragged => 'pad' [false]"),
];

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
        let lower = name.to_lowercase();
        let canonical = canonical_name(&lower);
        let is_about_rows = canonical == "max_rejects"
            || canonical == "on_error" && *value == OptionValue::Text("null".into());
        if is_about_rows
            && let Some(format) = self.format.format
            && !format.capabilities().can_reject_rows
        {
            return Err(Error::sql(format!("option `{name}` is not supported for {format} files"))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("to find invalid data: FROM check('path')"));
        }
        let specific =
            OPTIONS.iter().find(|option| option.name == canonical && !option.is_universal);
        self.format_specific.extend(specific.map(|option| option.name));
        let csv = &mut self.format.csv;
        match canonical {
            "delim" => csv.set_delimiter(name, text(name, value)?)?,
            "quote" => csv.quote = Some(one_byte(name, text(name, value)?)?),
            "escape" => csv.escape = Some(one_byte(name, text(name, value)?)?),
            "comment" => csv.comment = Some(one_byte(name, text(name, value)?)?),
            "header" => csv.header = Some(flag(name, value)?),
            "strict" => csv.lenient = !flag(name, value)?,
            "all_varchar" => {
                csv.all_varchar = flag(name, value)?;
                if csv.all_varchar {
                    self.remove_default_types();
                }
            }
            "normalize_names" => csv.normalizes_names = flag(name, value)?,
            "duckdb_names" => csv.has_duckdb_names = flag(name, value)?,
            "skip" => match value {
                OptionValue::Number(count @ 0..) => csv.skip_lines = usize::try_from(*count).ok(),
                _ => return Err(wrong(name, "a number of lines", value)),
            },
            "skip_footer" => match value {
                OptionValue::Number(count @ 0..) => csv.skip_footer = usize::try_from(*count).ok(),
                _ => return Err(wrong(name, "a number of lines", value)),
            },
            "totals" => match text(name, value)? {
                "skip" => csv.totals = Some(TotalRows::Skip),
                "keep" => csv.totals = Some(TotalRows::Keep),
                _ => return Err(wrong(name, "'skip' or 'keep'", value)),
            },
            "nullstr" => csv.null_words = Some(list(name, value)?),
            "names" => csv.names = Some(list(name, value)?),
            "decimal" => match text(name, value)? {
                "." => csv.notation.decimal = b'.',
                "," => csv.notation.decimal = b',',
                _ => return Err(wrong(name, "'.' or ','", value)),
            },
            "thousands" => csv.notation.thousands = one_byte(name, text(name, value)?)?,
            "units" => csv.notation.units = list(name, value)?,
            "dateformat" => csv.notation.date_format = Some(time_format(name, value)?.into()),
            "timestampformat" => {
                csv.notation.timestamp_format = Some(time_format(name, value)?.into());
            }
            "encoding" => {
                let label = text(name, value)?;
                // `latin-1` and `utf_8` as well.
                let joined = label.replace(['-', '_'], "");
                let encoding = [label, &joined]
                    .into_iter()
                    .find_map(|label| encoding_rs::Encoding::for_label(label.as_bytes()))
                    .ok_or_else(|| wrong(name, "an encoding such as 'windows-1252'", value))?;
                csv.encoding = Some(encoding);
            }
            "ragged" => {
                csv.ragged = match text(name, value)? {
                    "error" => Ragged::Error,
                    "pad" => Ragged::Pad,
                    "reject" => Ragged::Reject,
                    _ => return Err(wrong(name, "'error', 'pad' or 'reject'", value)),
                };
            }
            "on_error" => {
                csv.on_error = match text(name, value)? {
                    "error" => OnError::Error,
                    "null" => OnError::Null,
                    "reject" => OnError::Reject,
                    _ => return Err(wrong(name, "'error', 'null' or 'reject'", value)),
                };
            }
            "max_rejects" => match value {
                OptionValue::Number(count @ 0..) => csv.max_rejects = u64::try_from(*count).ok(),
                _ => return Err(wrong(name, "a number of rows", value)),
            },
            "max_line_size" => match value {
                OptionValue::Number(len @ 1..=RECORD_LEN_LIMIT) => {
                    csv.record_len_max_bytes = usize::try_from(*len).ok();
                }
                _ => return Err(wrong(name, "a number of bytes below 2 GiB", value)),
            },
            "sample_size" => match value {
                OptionValue::Number(-1) => csv.sample_rows = Some(usize::MAX),
                OptionValue::Number(rows @ 1..) => csv.sample_rows = usize::try_from(*rows).ok(),
                _ => return Err(wrong(name, "a number of rows, or -1 for all", value)),
            },
            "schema" => {
                self.first_schema = match text(name, value)? {
                    "union" => false,
                    "first" => true,
                    _ => return Err(wrong(name, "'union' or 'first'", value)),
                };
            }
            "types" if matches!(value, OptionValue::List(_)) => {
                let names = list(name, value)?;
                let types =
                    names.iter().map(|name| parse_type(name)).collect::<Result<Vec<_>>>()?;
                (self.types_in_order, self.logical_types_in_order) = types.into_iter().unzip();
                self.overridden_defaults = None;
            }
            "rename" => match value {
                OptionValue::Map(pairs) if pairs.iter().all(|(_, new)| !new.is_empty()) => {
                    self.renames
                        .extend(pairs.iter().map(|(old, new)| (old.to_lowercase(), new.clone())));
                }
                _ => return Err(wrong(name, "{'name in the file': 'new name'}", value)),
            },
            "auto_type_candidates" => {
                let types = list(name, value)?.into_iter().map(|name| Ok(parse_type(&name)?.0));
                self.type_candidates = Some(types.collect::<Result<_>>()?);
            }
            "types" | "columns" => {
                let OptionValue::Map(pairs) = value else {
                    return Err(wrong(name, "{'column': 'TYPE'}", value));
                };
                if canonical == "columns" {
                    let names = pairs.iter().map(|(column, _)| column.clone());
                    csv.names_without_header = Some(names.collect());
                }
                if let Some(overridden) = &mut self.overridden_defaults {
                    overridden.extend(pairs.iter().map(|(column, _)| column.to_lowercase()));
                }
                for (column, type_name) in pairs {
                    let (data_type, logical_type) = parse_type(type_name)?;
                    self.declare_type(column, data_type, logical_type);
                }
            }
            "ignore_errors" if flag(name, value)? => csv.on_error = OnError::Reject,
            "null_padding" if flag(name, value)? => csv.ragged = Ragged::Pad,
            "ignore_errors" | "null_padding" => {}
            "new_line" => {
                csv.newline = match text(name, value)? {
                    "\n" | "\r\n" | r"\n" | r"\r\n" => Some(b'\n'),
                    "\r" | r"\r" => Some(b'\r'),
                    _ => return Err(wrong(name, r"'\n', '\r\n' or '\r'", value)),
                };
            }
            "maximum_object_size" => match value {
                OptionValue::Number(len @ 1..) => {
                    let known = csv.record_len_max_bytes.unwrap_or(RECORD_LEN_MAX_BYTES);
                    csv.record_len_max_bytes = Some(known.max(RECORD_LEN_LIMIT.min(*len) as usize));
                }
                _ => return Err(wrong(name, "a number of bytes", value)),
            },
            "maximum_depth" => match value {
                OptionValue::Number(depth @ (-1 | 1..)) => {
                    csv.nesting_max = usize::try_from(depth - 1).ok();
                }
                _ => return Err(wrong(name, "a depth from 1, or -1 for all", value)),
            },
            "binary_as_string" => self.format.binary_as_string = flag(name, value)?,
            "allow_moved_paths" | "auto_detect" | "can_have_nan" | "parallel" => {
                flag(name, value)?;
            }
            "buffer_size" | "files_to_sniff" => match value {
                OptionValue::Number(_) => {}
                _ => return Err(wrong(name, "a number", value)),
            },
            "map_inference_threshold" | "field_appearance_threshold" => {
                let off = if canonical == "map_inference_threshold" { -1 } else { 0 };
                if *value != OptionValue::Number(off) {
                    return Err(wrong(name, &off.to_string(), value)
                        .hint("objects are never inferred as MAP; remove the option"));
                }
            }
            "records" => match value {
                OptionValue::Flag(true) => {}
                OptionValue::Text(word) if ["auto", "true"].contains(&word.as_str()) => {}
                _ => {
                    return Err(wrong(name, "true or 'auto'", value)
                        .hint("for each object as one value: SELECT t FROM read_json(...) AS t"));
                }
            },
            "compression" => _ = text(name, value)?,
            "format" => match text(name, value)?.to_lowercase().as_str() {
                "auto" | "array" | "newline_delimited" | "nd" | "unstructured" => {}
                _ => {
                    let wanted = "'auto', 'array', 'newline_delimited' or 'unstructured'";
                    return Err(wrong(name, wanted, value));
                }
            },
            "filename" => match value {
                OptionValue::Text(alias) if !alias.is_empty() => {
                    (self.filename, self.filename_alias) = (true, Some(alias.clone()));
                }
                _ => (self.filename, self.filename_alias) = (flag(name, value)?, None),
            },
            "file_row_number" => self.file_row_number = flag(name, value)?,
            "version" | "timestamp" if self.as_of.is_some() => {
                return Err(Error::sql("only one of `version` and `timestamp` can be specified")
                    .with_code(ErrorCode::InvalidParameterValue));
            }
            "version" => match value {
                OptionValue::Number(number) => self.as_of = Some(AsOf::Version(*number)),
                OptionValue::Text(name) => self.as_of = Some(AsOf::Name(name.clone())),
                _ => return Err(wrong(name, "a version number, a branch or a tag", value)),
            },
            "timestamp" => self.as_of = Some(AsOf::Timestamp(text(name, value)?.to_string())),
            "ignore_table_log" => self.ignore_table_log = flag(name, value)?,
            "hive_types_autocast" => self.string_partitions = !flag(name, value)?,
            "sheet" => {
                self.format.excel.sheet = Some(match value {
                    // No sheet can have this character in its name.
                    OptionValue::Text(name) if name == "*" => SheetChoice::All,
                    OptionValue::Text(name) => SheetChoice::Name(name.clone()),
                    OptionValue::List(names) => {
                        let distinct: std::collections::HashSet<String> =
                            names.iter().map(|it| it.to_lowercase()).collect();
                        let invalid = || wrong(name, "a list of different names", value);
                        let (first, more) = names
                            .split_first()
                            .filter(|_| distinct.len() == names.len())
                            .ok_or_else(invalid)?;
                        self.format.excel.more_sheets = more.to_vec();
                        SheetChoice::Name(first.clone())
                    }
                    OptionValue::Number(position @ 1..) => {
                        SheetChoice::Position(usize::try_from(*position).unwrap_or(usize::MAX))
                    }
                    _ => return Err(wrong(name, "a name or a position from 1", value)),
                });
            }
            "table" => self.format.table = Some(text(name, value)?.to_string()),
            "sheet_column" => self.format.excel.sheet_column = Some(text(name, value)?.to_string()),
            "range" => {
                let invalid = || wrong(name, "a range of cells such as 'B3:F100'", value);
                self.format.excel.range =
                    Some(CellRange::parse(text(name, value)?).ok_or_else(invalid)?);
            }
            "fill_merged" => {
                self.format.excel.fill_merged = match value {
                    OptionValue::List(names) => MergedFill::Columns(names.clone()),
                    _ if flag(name, value)? => MergedFill::All,
                    _ => MergedFill::Columns(Vec::new()),
                };
            }
            "stop_at_empty" => self.format.excel.stops_at_empty = flag(name, value)?,
            "path_keys" => self.path_keys = Some(PathTemplate::parse(text(name, value)?)?.into()),
            "hive_partitioning" => self.no_partitions = !flag(name, value)?,
            // swath always reads this way. The option is accepted for compatibility with DuckDB.
            "union_by_name" => {
                if !flag(name, value)? {
                    return Err(Error::sql(
                        "`union_by_name` cannot be false: columns are always matched by name",
                    )
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint("remove the union_by_name option"));
                }
            }
            _ => return Err(unknown(name)),
        }
        Ok(())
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

fn text<'a>(name: &str, value: &'a OptionValue) -> Result<&'a str> {
    match value {
        OptionValue::Text(text) => Ok(text),
        OptionValue::Null => Ok(""),
        _ => Err(wrong(name, "a string", value)),
    }
}

/// Parses a date or timestamp format such as `%d/%m/%Y`.
fn time_format<'a>(name: &str, value: &'a OptionValue) -> Result<&'a str> {
    let format = text(name, value)?;
    if !is_time_format(format) {
        return Err(wrong(name, "a format such as '%d/%m/%Y' or '%Y-%m-%d %H:%M:%S'", value));
    }
    Ok(format)
}

/// Whether a string has `%` specifiers, and all of them are known.
pub fn is_time_format(text: &str) -> bool {
    text.contains('%') && StrftimeItems::new(text).all(|item| item != Item::Error)
}

fn flag(name: &str, value: &OptionValue) -> Result<bool> {
    match value {
        OptionValue::Flag(flag) => Ok(*flag),
        OptionValue::Number(0) => Ok(false),
        OptionValue::Number(1) => Ok(true),
        _ => Err(wrong(name, "true or false", value)),
    }
}

fn list(name: &str, value: &OptionValue) -> Result<Vec<String>> {
    match value {
        OptionValue::Text(text) => Ok(vec![text.clone()]),
        OptionValue::List(items) => Ok(items.clone()),
        _ => Err(wrong(name, "a string or a list of strings", value)),
    }
}

fn wrong(name: &str, wanted: &str, found: &OptionValue) -> Error {
    let found = match found {
        OptionValue::Text(text) => format!("{text:?}"),
        OptionValue::Number(number) => number.to_string(),
        OptionValue::Flag(flag) => flag.to_string(),
        OptionValue::List(_) => "a list".into(),
        OptionValue::Map(_) => "a map".into(),
        OptionValue::Null => "NULL".into(),
    };
    Error::sql(format!("option `{name}` must be {wanted}, found {found}"))
        .with_code(ErrorCode::InvalidParameterValue)
}

fn unknown(name: &str) -> Error {
    let error =
        Error::sql(format!("unknown option `{name}`")).with_code(ErrorCode::InvalidParameterValue);
    let names = || OPTIONS.iter().map(|option| option.name);
    match nearest(name, names()) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error.hint(format!("valid options: {}", names().collect::<Vec<_>>().join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::{check_section, table};

    use super::*;

    fn row(option: &OptionDoc) -> [String; 6] {
        let with_default = option.help.strip_suffix(']').and_then(|help| help.rsplit_once(" ["));
        let (description, default) = with_default.unwrap_or((option.help, ""));
        let formats = InputFormat::all().filter(|format| option.applies_to(*format));
        let formats: Vec<String> = formats.map(|format| format.to_string()).collect();
        let is_for_all = formats.len() == InputFormat::all().count();
        let aliases = SYNONYMS.iter().filter(|(_, name)| *name == option.name);
        let aliases: Vec<String> = aliases.map(|(alias, _)| format!("`{alias}`")).collect();
        [
            format!("`{}`", option.name),
            option.value.to_string(),
            if is_for_all { "all".to_string() } else { formats.join(", ") },
            default.to_string(),
            description.to_string(),
            aliases.join(", "),
        ]
    }

    #[test]
    fn the_manual_lists_every_read_option() {
        let header = ["Option", "Value", "Formats", "Default", "Description", "Aliases"];
        check_section(
            "docs/reference/options.md",
            "read-options",
            &table(header, OPTIONS.iter().map(row)),
        );
    }
}
