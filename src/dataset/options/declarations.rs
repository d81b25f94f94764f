//! The declaration of each read option: its names, its help and what it sets.
//!
//! [`OPTIONS`] is also the source of the `--csv-*` flags, completion, suggestions and the table in
//! `docs/reference/options.md`.

use std::collections::HashSet;

use swath_common::error::{Error, ErrorCode, Result, nearest};
use swath_formats::InputFormat;
use swath_formats::csv::dialect::{Ragged, TotalRows, one_byte};
use swath_formats::csv::reader::RECORD_LEN_MAX_BYTES;
use swath_formats::csv::reject::OnError;
use swath_formats::excel::{CellRange, MergedFill, SheetChoice};

use super::values::Given;
use super::{AsOf, OptionValue, ReadOptions};
use crate::partitions::path_keys::PathTemplate;

/// No record can be longer: offsets within one have 32 bits.
const RECORD_LEN_LIMIT: i64 = i32::MAX as i64;
/// The options that skip an unreadable file of any format.
const REJECT_OPTIONS: [&str; 2] = ["on_error", "ignore_errors"];

type Setter = fn(&mut ReadOptions, Given<'_>) -> Result<()>;

/// One option.
#[derive(Debug)]
pub struct OptionDoc {
    /// The name.
    pub name: &'static str,
    /// Its other names, most of them DuckDB's.
    aliases: &'static [&'static str],
    /// The values it takes, as help shows them.
    pub value: &'static str,
    /// What it does, followed by its default in square brackets if it has one.
    pub help: &'static str,
    /// Whether it has a `--csv-*` flag because it describes CSV files.
    pub csv: bool,
    /// Whether it applies to all formats. For the others, each format says whether it does.
    pub(super) is_universal: bool,
    pub(super) set: Setter,
}

impl OptionDoc {
    pub(super) fn applies_to(&self, format: InputFormat) -> bool {
        self.is_universal
            || REJECT_OPTIONS.contains(&self.name)
            || format.reader().takes_option(self.name)
    }

    /// The option with this name or alias.
    ///
    /// # Errors
    /// When there is none.
    pub fn find(name: &str) -> Result<&'static Self> {
        let lower = name.to_lowercase();
        let is_named = |it: &&Self| it.name == lower || it.aliases.contains(&lower.as_str());
        OPTIONS.iter().find(is_named).ok_or_else(|| unknown(name))
    }

    const fn aliases(self, aliases: &'static [&'static str]) -> Self {
        OptionDoc { aliases, ..self }
    }
}

const fn some(
    name: &'static str,
    value: &'static str,
    help: &'static str,
    set: Setter,
) -> OptionDoc {
    OptionDoc { name, aliases: &[], value, help, csv: false, is_universal: false, set }
}

const fn csv(
    name: &'static str,
    value: &'static str,
    help: &'static str,
    set: Setter,
) -> OptionDoc {
    OptionDoc { csv: true, ..some(name, value, help, set) }
}

const fn any(
    name: &'static str,
    value: &'static str,
    help: &'static str,
    set: Setter,
) -> OptionDoc {
    OptionDoc { is_universal: true, ..some(name, value, help, set) }
}

/// All options.
pub static OPTIONS: [OptionDoc; 62] = [
    csv(
        "delim",
        "TEXT",
        "Field delimiter, of one or more characters; '' for none [detected]",
        |options, given| {
            options.format.csv.set_delimiter(given.name, given.text()?)?;
            Ok(())
        },
    )
    .aliases(&["sep", "delimiter", "separator"]),
    csv("quote", "BYTE", "Quote character; '' for none [detected]", |options, given| {
        options.format.csv.quote = Some(one_byte(given.name, given.text()?)?);
        Ok(())
    }),
    csv(
        "escape",
        "BYTE",
        "Character that escapes a quote inside a quoted field, if quotes are not doubled \
         [detected]",
        |options, given| {
            options.format.csv.escape = Some(one_byte(given.name, given.text()?)?);
            Ok(())
        },
    ),
    csv("comment", "BYTE", "Character that starts a comment line [detected]", |options, given| {
        options.format.csv.comment = Some(one_byte(given.name, given.text()?)?);
        Ok(())
    }),
    csv(
        "header",
        "BOOL",
        "Whether the first record contains the column names [detected]",
        |options, given| {
            options.format.csv.header = Some(given.flag()?);
            Ok(())
        },
    ),
    csv(
        "skip",
        "LINES",
        "Number of lines to skip before the header [detected]",
        |options, given| {
            options.format.csv.skip_lines =
                usize::try_from(given.number(0.., "a number of lines")?).ok();
            Ok(())
        },
    ),
    csv(
        "skip_footer",
        "LINES",
        "Number of lines to skip at the end of each file [detected]",
        |options, given| {
            options.format.csv.skip_footer =
                usize::try_from(given.number(0.., "a number of lines")?).ok();
            Ok(())
        },
    ),
    csv(
        "totals",
        "MODE",
        "Rows that add up other rows: 'skip' or 'keep' [only a labeled last total is skipped]",
        |options, given| {
            options.format.csv.totals = match given.text()? {
                "skip" => Some(TotalRows::Skip),
                "keep" => Some(TotalRows::Keep),
                _ => return Err(given.wrong("'skip' or 'keep'")),
            };
            Ok(())
        },
    ),
    csv(
        "encoding",
        "NAME",
        "Character encoding, such as windows-1252 or utf-16le [detected]",
        |options, given| {
            options.format.csv.encoding = Some(given.encoding()?);
            Ok(())
        },
    ),
    csv("names", "LIST", "Names of the first columns, in order", |options, given| {
        options.format.csv.names = Some(given.list()?);
        Ok(())
    })
    .aliases(&["column_names"]),
    csv(
        "normalize_names",
        "BOOL",
        "Turn the names in the header into lower-case identifiers, such as net_total [false]",
        |options, given| {
            options.format.csv.normalizes_names = given.flag()?;
            Ok(())
        },
    ),
    csv(
        "duckdb_names",
        "BOOL",
        "Number the columns that have no name from 0, as DuckDB does [false]",
        |options, given| {
            options.format.csv.has_duckdb_names = given.flag()?;
            Ok(())
        },
    ),
    csv(
        "nullstr",
        "LIST",
        "Strings to read as NULL in every column [NA, NULL, - and similar, except in VARCHAR \
         columns]",
        |options, given| {
            options.format.csv.null_words = Some(given.list()?);
            Ok(())
        },
    )
    .aliases(&["null"]),
    csv("decimal", "BYTE", "Decimal separator: '.' or ',' [detected]", |options, given| {
        options.format.csv.notation.decimal = match given.text()? {
            "." => b'.',
            "," => b',',
            _ => return Err(given.wrong("'.' or ','")),
        };
        Ok(())
    })
    .aliases(&["decimal_separator"]),
    csv("thousands", "BYTE", "Thousands separator [detected]", |options, given| {
        options.format.csv.notation.thousands = one_byte(given.name, given.text()?)?;
        Ok(())
    }),
    csv(
        "units",
        "LIST",
        "Prefixes or suffixes to strip from numbers, such as $,% (5% is read as 5) [detected \
         currencies]",
        |options, given| {
            options.format.csv.notation.units = given.list()?;
            Ok(())
        },
    ),
    csv("dateformat", "FORMAT", "Date format, such as %d/%m/%Y [detected]", |options, given| {
        options.format.csv.notation.date_format = Some(given.time_format()?.into());
        Ok(())
    })
    .aliases(&["date_format"]),
    csv(
        "timestampformat",
        "FORMAT",
        "Timestamp format, such as %d/%m/%Y %H:%M:%S [detected]",
        |options, given| {
            options.format.csv.notation.timestamp_format = Some(given.time_format()?.into());
            Ok(())
        },
    )
    .aliases(&["timestamp_format"]),
    csv(
        "all_varchar",
        "BOOL",
        "Disable type inference and read every column as VARCHAR [false]",
        |options, given| {
            options.format.csv.all_varchar = given.flag()?;
            if options.format.csv.all_varchar {
                options.remove_default_types();
            }
            Ok(())
        },
    ),
    csv(
        "ragged",
        "WORD",
        "How to handle rows with the wrong number of fields: error, pad or reject [error]",
        |options, given| {
            options.format.csv.ragged = match given.text()? {
                "error" => Ragged::Error,
                "pad" => Ragged::Pad,
                "reject" => Ragged::Reject,
                _ => return Err(given.wrong("'error', 'pad' or 'reject'")),
            };
            Ok(())
        },
    ),
    csv(
        "strict",
        "BOOL",
        "If false, keep stray quotes as data and pad or truncate rows [true]",
        |options, given| {
            options.format.csv.lenient = !given.flag()?;
            Ok(())
        },
    )
    .aliases(&["strict_mode"]),
    csv(
        "on_error",
        "WORD",
        "How to handle values that do not match the column type: error, null or reject, which \
         also skips unreadable files [error]",
        |options, given| {
            options.format.csv.on_error = match given.text()? {
                "error" => OnError::Error,
                "null" => OnError::Null,
                "reject" => OnError::Reject,
                _ => return Err(given.wrong("'error', 'null' or 'reject'")),
            };
            if options.format.csv.on_error == OnError::Null {
                check_rows_can_be_rejected(options, given)?;
            }
            Ok(())
        },
    ),
    csv(
        "max_rejects",
        "ROWS",
        "Fail if more than this many rows are rejected [unlimited]",
        |options, given| {
            check_rows_can_be_rejected(options, given)?;
            options.format.csv.max_rejects =
                u64::try_from(given.number(0.., "a number of rows")?).ok();
            Ok(())
        },
    ),
    csv("max_line_size", "BYTES", "Maximum size of a record [64 MiB]", |options, given| {
        let len = given.number(1..=RECORD_LEN_LIMIT, "a number of bytes below 2 GiB")?;
        options.format.csv.record_len_max_bytes = usize::try_from(len).ok();
        Ok(())
    })
    .aliases(&["maximum_line_size"]),
    csv(
        "sample_size",
        "ROWS",
        "Number of rows to sample for type inference; -1 for all [start, middle and end of the \
         file]",
        |options, given| {
            options.format.csv.sample_rows = match given.value {
                OptionValue::Number(-1) => Some(usize::MAX),
                _ => usize::try_from(given.number(1.., "a number of rows, or -1 for all")?).ok(),
            };
            Ok(())
        },
    ),
    some(
        "new_line",
        "TEXT",
        "Line ending: \\r, or \\n and \\r\\n, which each accept both [detected]",
        |options, given| {
            options.format.csv.newline = match given.text()? {
                "\n" | "\r\n" | r"\n" | r"\r\n" => Some(b'\n'),
                "\r" | r"\r" => Some(b'\r'),
                _ => return Err(given.wrong(r"'\n', '\r\n' or '\r'")),
            };
            Ok(())
        },
    ),
    some(
        "maximum_object_size",
        "BYTES",
        "Raises max_line_size, the maximum size of an object",
        |options, given| {
            let len = given.number(1.., "a number of bytes")?.min(RECORD_LEN_LIMIT);
            let known = options.format.csv.record_len_max_bytes.unwrap_or(RECORD_LEN_MAX_BYTES);
            options.format.csv.record_len_max_bytes = Some(known.max(len as usize));
            Ok(())
        },
    ),
    some(
        "maximum_depth",
        "NUMBER",
        "Objects and arrays at this depth are read as JSON strings; columns have depth 1 [-1]",
        |options, given| {
            let OptionValue::Number(depth @ (-1 | 1..)) = given.value else {
                return Err(given.wrong("a depth from 1, or -1 for all"));
            };
            options.format.csv.nesting_max = usize::try_from(depth - 1).ok();
            Ok(())
        },
    ),
    some(
        "binary_as_string",
        "BOOL",
        "Read binary columns without a logical type as VARCHAR [false]",
        |options, given| {
            options.format.binary_as_string = given.flag()?;
            Ok(())
        },
    ),
    some(
        "auto_type_candidates",
        "LIST",
        "Types that inference may choose, besides VARCHAR [all]",
        |options, given| {
            let types = given.list()?.into_iter().map(|name| Ok((given.parse_type)(&name)?.0));
            options.type_candidates = Some(types.collect::<Result<_>>()?);
            Ok(())
        },
    ),
    some(
        "sheet",
        "TEXT",
        "Name of the sheet, its position from 1, a list of names, or * for all, with a column \
         sheet [the first with values]",
        set_sheet,
    ),
    some("table", "NAME", "Table or view of an SQLite file [its only one]", |options, given| {
        options.format.table = Some(given.text()?.to_string());
        Ok(())
    }),
    some(
        "sheet_column",
        "NAME",
        "Add a column of this name for the name of the sheet",
        |options, given| {
            options.format.excel.sheet_column = Some(given.text()?.to_string());
            Ok(())
        },
    ),
    some("range", "TEXT", "Cells to read, such as B3:F100, B:F or B3 [all]", |options, given| {
        let invalid = || given.wrong("a range of cells such as 'B3:F100'");
        options.format.excel.range = Some(CellRange::parse(given.text()?).ok_or_else(invalid)?);
        Ok(())
    }),
    some(
        "fill_merged",
        "BOOL",
        "Repeat the value of merged cells: in all columns, in none, or in a list of columns \
         [labels only]",
        |options, given| {
            options.format.excel.fill_merged = match given.value {
                OptionValue::List(names) => MergedFill::Columns(names.clone()),
                _ if given.flag()? => MergedFill::All,
                _ => MergedFill::Columns(Vec::new()),
            };
            Ok(())
        },
    ),
    some(
        "stop_at_empty",
        "BOOL",
        "Stop at the first empty row after the first row of data [false]",
        |options, given| {
            options.format.excel.stops_at_empty = given.flag()?;
            Ok(())
        },
    ),
    any("types", "MAP", "Column types, by name or as a list in column order [detected]", set_types)
        .aliases(&["dtypes", "column_types", "hive_types"]),
    any(
        "rename",
        "MAP",
        "New names for columns, such as {'Country/Region': 'country'}",
        set_renames,
    ),
    any(
        "schema",
        "WORD",
        "Which columns to read: union (those of all files) or first (those of the first file) \
         [union]",
        |options, given| {
            options.first_schema = match given.text()? {
                "union" => false,
                "first" => true,
                _ => return Err(given.wrong("'union' or 'first'")),
            };
            Ok(())
        },
    ),
    any(
        "filename",
        "BOOL",
        "Add a filename column with the path of each file; a string gives it another name \
         [false]",
        |options, given| {
            options.filename_alias = match given.value {
                OptionValue::Text(alias) if !alias.is_empty() => Some(alias.clone()),
                _ => None,
            };
            options.filename = options.filename_alias.is_some() || given.flag()?;
            Ok(())
        },
    ),
    any(
        "file_row_number",
        "BOOL",
        "Add a file_row_number column that counts the rows of each file from 0 [false]",
        |options, given| {
            options.file_row_number = given.flag()?;
            Ok(())
        },
    ),
    any(
        "hive_partitioning",
        "BOOL",
        "Read key=value directory names as columns [true]",
        |options, given| {
            options.no_partitions = !given.flag()?;
            Ok(())
        },
    ),
    any(
        "path_keys",
        "TEXT",
        "Template that reads parts of paths as partition keys, such as {model}/{day}.csv",
        |options, given| {
            options.path_keys = Some(PathTemplate::parse(given.text()?)?.into());
            Ok(())
        },
    ),
    any(
        "hive_types_autocast",
        "BOOL",
        "Infer the types of partition keys [true]",
        |options, given| {
            options.string_partitions = !given.flag()?;
            Ok(())
        },
    ),
    any(
        "version",
        "NUMBER",
        "Version of a Delta Lake table, or snapshot ID, branch or tag of an Iceberg table [the \
         latest]",
        |options, given| match given.value {
            OptionValue::Number(number) => set_as_of(options, AsOf::Version(*number)),
            OptionValue::Text(name) => set_as_of(options, AsOf::Name(name.clone())),
            _ => Err(given.wrong("a version number, a branch or a tag")),
        },
    )
    .aliases(&["snapshot_from_id"]),
    any(
        "timestamp",
        "TEXT",
        "Read the version of a Delta Lake or Iceberg table that was current at this time",
        |options, given| set_as_of(options, AsOf::Timestamp(given.text()?.to_string())),
    )
    .aliases(&["snapshot_from_timestamp"]),
    any(
        "ignore_table_log",
        "BOOL",
        "Read all files of a Delta Lake, Iceberg, Hudi or Spark table, including deleted and \
         uncommitted rows [false]",
        |options, given| {
            options.ignore_table_log = given.flag()?;
            Ok(())
        },
    ),
    any(
        "columns",
        "MAP",
        "Column types by name; also sets the column names if the file has no header",
        |options, given| {
            let names = given.column_types()?.iter().map(|(column, _)| column.clone());
            options.format.csv.names_without_header = Some(names.collect());
            set_types(options, given)?;
            Ok(())
        },
    ),
    any(
        "union_by_name",
        "BOOL",
        "Accepted for compatibility; columns are always matched by name [true]",
        check_union_by_name,
    ),
    any(
        "compression",
        "WORD",
        "Accepted for compatibility; compression is always detected from the content",
        |_, given| given.text().map(drop),
    ),
    any(
        "allow_moved_paths",
        "BOOL",
        "Accepted for compatibility; an Iceberg table that was moved is always read where it is",
        |_, given| given.flag().map(drop),
    ),
    any(
        "auto_detect",
        "BOOL",
        "Accepted for compatibility; options that are not specified are always detected",
        |_, given| given.flag().map(drop),
    ),
    some(
        "format",
        "WORD",
        "Accepted for compatibility; the layout of a JSON file is always detected",
        check_json_layout,
    ),
    some(
        "records",
        "BOOL",
        "Accepted for compatibility; the keys of objects are always columns [true]",
        check_records,
    ),
    any(
        "parallel",
        "BOOL",
        "Accepted for compatibility; results do not depend on threads",
        |_, given| given.flag().map(drop),
    ),
    any(
        "buffer_size",
        "BYTES",
        "Accepted for compatibility; buffers grow as needed",
        |_, given| given.number(.., "a number").map(drop),
    ),
    any(
        "files_to_sniff",
        "NUMBER",
        "Accepted for compatibility; every file that is read is inspected",
        |_, given| given.number(.., "a number").map(drop),
    )
    .aliases(&["maximum_sample_files"]),
    any(
        "can_have_nan",
        "BOOL",
        "Accepted for compatibility; statistics always allow for NaN",
        |_, given| given.flag().map(drop),
    ),
    any(
        "map_inference_threshold",
        "NUMBER",
        "Accepted for compatibility if it is -1; objects are never inferred as MAP",
        |_, given| check_no_maps(given, -1),
    ),
    any(
        "field_appearance_threshold",
        "NUMBER",
        "Accepted for compatibility if it is 0; rare keys are always kept",
        |_, given| check_no_maps(given, 0),
    ),
    some(
        "ignore_errors",
        "BOOL",
        "DuckDB's name for on_error => 'reject' [false]",
        |options, given| {
            if given.flag()? {
                options.format.csv.on_error = OnError::Reject;
            }
            Ok(())
        },
    )
    .aliases(&["store_rejects"]),
    some("null_padding", "BOOL", "DuckDB's name for ragged => 'pad' [false]", |options, given| {
        if given.flag()? {
            options.format.csv.ragged = Ragged::Pad;
        }
        Ok(())
    }),
];

fn check_rows_can_be_rejected(options: &ReadOptions, given: Given<'_>) -> Result<()> {
    let Some(format) = options.format.format.filter(|it| !it.capabilities().can_reject_rows) else {
        return Ok(());
    };
    Err(Error::sql(format!("option `{}` is not supported for {format} files", given.name))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to find invalid data: FROM check('path')"))
}

fn set_types(options: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    if let OptionValue::List(names) = given.value {
        let types =
            names.iter().map(|name| (given.parse_type)(name)).collect::<Result<Vec<_>>>()?;
        (options.types_in_order, options.logical_types_in_order) = types.into_iter().unzip();
        options.overridden_defaults = None;
        return Ok(());
    }
    let pairs = given.column_types()?;
    if let Some(overridden) = &mut options.overridden_defaults {
        overridden.extend(pairs.iter().map(|(column, _)| column.to_lowercase()));
    }
    for (column, type_name) in pairs {
        let (data_type, logical_type) = (given.parse_type)(type_name)?;
        options.declare_type(column, data_type, logical_type);
    }
    Ok(())
}

fn set_renames(options: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    match given.value {
        OptionValue::Map(pairs) if pairs.iter().all(|(_, new)| !new.is_empty()) => {
            options
                .renames
                .extend(pairs.iter().map(|(old, new)| (old.to_lowercase(), new.clone())));
            Ok(())
        }
        _ => Err(given.wrong("{'name in the file': 'new name'}")),
    }
}

fn set_sheet(options: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    options.format.excel.sheet = Some(match given.value {
        // No sheet can have this character in its name.
        OptionValue::Text(name) if name == "*" => SheetChoice::All,
        OptionValue::Text(name) => SheetChoice::Name(name.clone()),
        OptionValue::List(names) => {
            let distinct: HashSet<String> = names.iter().map(|it| it.to_lowercase()).collect();
            let (Some((first, more)), true) = (names.split_first(), distinct.len() == names.len())
            else {
                return Err(given.wrong("a list of different names"));
            };
            options.format.excel.more_sheets = more.to_vec();
            SheetChoice::Name(first.clone())
        }
        _ => {
            let position = given.number(1.., "a name or a position from 1")?;
            SheetChoice::Position(usize::try_from(position).unwrap_or(usize::MAX))
        }
    });
    Ok(())
}

fn set_as_of(options: &mut ReadOptions, as_of: AsOf) -> Result<()> {
    if options.as_of.replace(as_of).is_some() {
        return Err(Error::sql("only one of `version` and `timestamp` can be specified")
            .with_code(ErrorCode::InvalidParameterValue));
    }
    Ok(())
}

/// `off` is the value with which DuckDB infers no maps either.
fn check_no_maps(given: Given<'_>, off: i64) -> Result<()> {
    let checked = given.number(off..=off, &off.to_string()).map(drop);
    checked.map_err(|error| error.hint("objects are never inferred as MAP; remove the option"))
}

fn check_records(_: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    match given.value {
        OptionValue::Flag(true) => Ok(()),
        OptionValue::Text(word) if ["auto", "true"].contains(&word.as_str()) => Ok(()),
        _ => Err(given
            .wrong("true or 'auto'")
            .hint("for each object as one value: SELECT t FROM read_json(...) AS t")),
    }
}

fn check_json_layout(_: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    match given.text()?.to_lowercase().as_str() {
        "auto" | "array" | "newline_delimited" | "nd" | "unstructured" => Ok(()),
        _ => Err(given.wrong("'auto', 'array', 'newline_delimited' or 'unstructured'")),
    }
}

fn check_union_by_name(_: &mut ReadOptions, given: Given<'_>) -> Result<()> {
    if given.flag()? {
        return Ok(());
    }
    Err(Error::sql("`union_by_name` cannot be false: columns are always matched by name")
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("remove the union_by_name option"))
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
        let aliases: Vec<String> =
            option.aliases.iter().map(|alias| format!("`{alias}`")).collect();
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
