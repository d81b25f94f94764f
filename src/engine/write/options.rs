//! The options of COPY: parsing, and checks that they fit each other and the format.

use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::options::is_time_format;
use swath_output::commit::{FilePattern, IfExists};
use swath_output::{Compression, FileOptions, OutputFormat, PartitionedWriteOptions, Sheets};
use swath_sql::statement::copy::{CopyValue, KV_METADATA, SHEET_PER_COLUMN, WrittenOptions};

/// The name, value and description of each option.
pub const OPTION_DOCS: [(&str, &str, &str); 29] = [
    (
        "FORMAT",
        "name",
        "Output format, or `delta`. Default: by file extension; for a directory, that of its files, or Parquet",
    ),
    ("PARTITION_BY", "(column, ...)", "Write one `key=value` directory per value"),
    ("ERROR", "", "Fail if the target exists (the default for a directory)"),
    ("OVERWRITE", "", "Replace the whole directory"),
    (
        "OVERWRITE_OR_IGNORE",
        "",
        "Replace only the output of an earlier run, in the directories that get new files",
    ),
    ("APPEND", "", "Add files to the directory"),
    ("REPLACE_PARTITIONS", "", "Replace only the partitions that the query produces"),
    ("BATCH", "'name'", "Name the write, so that repeating it changes nothing"),
    (
        "KEEP_LOAD_RECORD",
        "boolean",
        "Give the target the load record of the first loaded table that the query reads. Default: those of the tables that it copies whole",
    ),
    ("FILE_SIZE_BYTES", "'size'", "Start a new file at about this size"),
    ("FILENAME_PATTERN", "'pattern'", "Name the files of a directory, with `{i}` or `{uuid}`"),
    ("WRITE_PARTITION_COLUMNS", "boolean", "Also store the partition keys in the files"),
    ("RETURN_STATS", "", "Return the rows and bytes of each file instead of a count"),
    ("COMPRESSION", "name", "none, gzip or zstd; for Parquet also snappy, lz4 or brotli"),
    ("COMPRESSION_LEVEL", "level", "1 to 22 for zstd, 0 to 9 for gzip, 0 to 11 for brotli"),
    ("ROW_GROUP_SIZE", "rows", "Parquet: rows per row group"),
    ("BLOOM_FILTER", "(column, ...)", "Parquet: write Bloom filters for these columns"),
    ("STATISTICS", "boolean", "Parquet: write min/max statistics (default true)"),
    ("KV_METADATA", "{key: 'value', ...}", "Parquet: store these pairs in the footer of each file"),
    ("DELIMITER", "'character'", "CSV: the field delimiter"),
    (
        "FORCE_QUOTE",
        "(column, ...)",
        "CSV: put quotes around all values of these columns, or with `*` of all",
    ),
    ("SHEET", "'name'", "xlsx: the name of the sheet"),
    ("HEADER", "boolean", "CSV, xlsx, table, box, list: write a header row (default true)"),
    ("NULLSTR", "'string'", "Text formats except JSON and insert: the string written for NULL"),
    (
        "ESCAPE_FORMULAS",
        "boolean",
        "CSV: put `'` before strings that start with `=`, `+`, `-` or `@`, for spreadsheets",
    ),
    (
        "BOM",
        "boolean",
        "CSV: start each file with a byte order mark, so that Excel reads it as UTF-8",
    ),
    ("ARRAY", "boolean", "JSON: write one array, or else one object per line. Default: by format"),
    ("DATEFORMAT", "'format'", "CSV, JSON: the `strftime` format of DATE columns"),
    ("TIMESTAMPFORMAT", "'format'", "CSV, JSON: the `strftime` format of timestamp columns"),
];

/// The parsed options of a COPY.
pub(super) struct CopyOptions {
    pub(super) format: Option<String>,
    pub(super) file: FileOptions,
    pub(super) directory: PartitionedWriteOptions,
    pub(super) returns_stats: bool,
    /// Whether an option implies that the target is a directory.
    pub(super) is_directory: bool,
    /// Whether ERROR was given explicitly.
    pub(super) must_be_new: bool,
}

impl CopyOptions {
    pub(super) fn parse(copy: &WrittenOptions) -> Result<Self> {
        let mut format = None;
        let mut file = FileOptions::default();
        let mut options = PartitionedWriteOptions::default();
        let (mut returns_stats, mut modes) = (false, Vec::new());
        let mut is_directory = !copy.partition_by.is_empty();
        for (name, value) in &copy.values {
            let value = OptionValue { name, value };
            match name.strip_prefix("format.").unwrap_or(name) {
                "format" => format = Some(value.text()),
                "error" => modes.extend(value.flag()?.then_some(IfExists::Error)),
                "append" => modes.extend(value.flag()?.then_some(IfExists::Append)),
                "replace_partitions" => {
                    modes.extend(value.flag()?.then_some(IfExists::ReplacePartitions))
                }
                "overwrite_or_ignore" => {
                    let mode = match copy.partition_by.is_empty() {
                        true => IfExists::Overwrite,
                        false => IfExists::ReplacePartitions,
                    };
                    options.keeps_other_files |= value.flag()?;
                    modes.extend(value.flag()?.then_some(mode));
                }
                "overwrite" => modes.extend(value.flag()?.then_some(IfExists::Overwrite)),
                "batch" | "bloom_filter" | "filename_pattern" | "force_quote" | "sheet"
                    if *value.value == CopyValue::Omitted =>
                {
                    return Err(Error::sql(format!("{} requires a name", name.to_uppercase()))
                        .hint("examples: BATCH '2024-12-31', BLOOM_FILTER (id)"));
                }
                KV_METADATA => return Err(value.wrong("a struct such as {source: 'shop'}")),
                _ if let Some((KV_METADATA, key)) = name.split_once('.') => {
                    // Readers take the types of the columns from such keys.
                    if key.starts_with("ARROW:") || key.starts_with("swath") {
                        return Err(Error::sql(format!("the metadata key `{key}` is reserved"))
                            .with_code(ErrorCode::InvalidParameterValue)
                            .hint("choose a key that does not start with `ARROW:` or `swath`"));
                    }
                    file.metadata.insert(key.to_string(), value.text());
                }
                "statistics" => file.no_statistics = !value.flag()?,
                "batch" => (options.batch, is_directory) = (Some(value.text()), true),
                "file_size_bytes" => {
                    let len = value.len_bytes()?;
                    (options.file_len_bytes, is_directory) = (Some(len), true);
                    // A file ends between two row groups.
                    file.row_group_len_bytes =
                        Some(usize::try_from(len / 4).unwrap_or(usize::MAX).max(1 << 20));
                }
                "filename_pattern" => {
                    options.file_pattern = Some(FilePattern::parse(&value.text())?)
                }
                "compression_level" => file.compression_level = Some(value.number()?),
                "write_partition_columns" => options.keeps_keys = value.flag()?,
                "return_stats" => returns_stats = value.flag()?,
                "compression" | "codec" => {
                    let known = Compression::parse(&value.text());
                    let hint = format!("valid options: {}", Compression::NAMES.join(", "));
                    let unknown = || value.wrong("a compression codec").hint(hint);
                    file.compression = Some(known.ok_or_else(unknown)?);
                }
                "row_group_size" | "max_row_group_size" => {
                    let rows = usize::try_from(value.number()?).unwrap_or(usize::MAX);
                    file.row_group_rows = Some(rows.max(1));
                }
                "bloom_filter" => {
                    file.bloom_filters =
                        value.text().split(',').map(|name| name.trim().to_string()).collect();
                }
                "delim" | "delimiter" | "sep" => {
                    let delimiter = swath_output::parse_delimiter(&value.text());
                    file.delimiter =
                        Some(delimiter.ok_or_else(|| value.wrong("one ASCII character"))?);
                }
                "force_quote" => {
                    let text = value.text();
                    let names = text.split(',').filter(|_| text != "*");
                    file.quoted_columns = Some(names.map(String::from).collect());
                }
                "sheet" if copy.has(SHEET_PER_COLUMN) => {
                    return Err(Error::sql("SHEET does not apply to several queries")
                        .hint("name each sheet after its query: COPY (...) AS a, (...) AS b TO 'book.xlsx'"));
                }
                "sheet" => file.sheets = Sheets::Named(value.text()),
                SHEET_PER_COLUMN => file.sheets = Sheets::OnePerColumn,
                "header" | "has_header" => file.no_header = !value.flag()?,
                "escape_formulas" => file.escapes_formulas = value.flag()?,
                "bom" => file.has_byte_order_mark = value.flag()?,
                "array" => file.is_json_array = Some(value.flag()?),
                "dateformat" | "date_format" => file.date_format = Some(value.time_format()?),
                "timestampformat" | "timestamp_format" => {
                    file.timestamp_format = Some(value.time_format()?);
                }
                "nullstr" | "null" | "null_value" => file.null_text = Some(value.text()),
                _ => {
                    return Err(Error::sql(format!("unknown COPY option `{name}`"))
                        .with_code(ErrorCode::InvalidParameterValue)
                        .hint(format!(
                            "valid options: {}",
                            OPTION_DOCS.map(|(name, ..)| name).join(", ")
                        )));
                }
            }
        }
        if modes.len() > 1 {
            return Err(Error::sql(
                "ERROR, OVERWRITE, OVERWRITE_OR_IGNORE, APPEND and REPLACE_PARTITIONS are mutually exclusive",
            )
            .hint("specify only one of them"));
        }
        let must_be_new = modes == [IfExists::Error];
        options.if_exists = modes.pop().unwrap_or_default();
        if options.keeps_other_files && options.file_pattern.iter().any(FilePattern::is_unique) {
            (options.if_exists, options.keeps_other_files) = (IfExists::Append, false);
        }
        if let Some(key) =
            copy.partition_by.iter().find(|key| key.is_empty() || key.starts_with('.'))
        {
            return Err(Error::sql(format!(
                "readers would not recognize directories named `{key}=` as partitions"
            ))
            .hint("rename the column with AS"));
        }
        Ok(CopyOptions {
            format,
            file,
            directory: options,
            returns_stats,
            is_directory,
            must_be_new,
        })
    }
}

/// One option of COPY.
pub(crate) struct OptionValue<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a CopyValue,
}

impl OptionValue<'_> {
    pub(crate) fn text(&self) -> String {
        self.value.text().to_string()
    }

    pub(crate) fn wrong(&self, wanted: &str) -> Error {
        Error::sql(format!("{} must be {wanted}, got {}", self.name, self.text()))
            .with_code(ErrorCode::InvalidParameterValue)
    }

    pub(crate) fn flag(&self) -> Result<bool> {
        self.value.as_flag().ok_or_else(|| self.wrong("true or false"))
    }

    fn time_format(&self) -> Result<String> {
        let format = Some(self.text()).filter(|format| is_time_format(format));
        format.ok_or_else(|| self.wrong("a format such as '%d/%m/%Y'"))
    }

    fn number(&self) -> Result<u64> {
        self.text().parse().map_err(|_| self.wrong("an integer"))
    }

    fn len_bytes(&self) -> Result<u64> {
        swath_common::units::parse_bytes(&self.text())
            .map_err(|_| self.wrong("a size such as 256MB"))
            .map(|len| len as u64)
    }
}

/// Rejects REPLACE_PARTITIONS for a target without partition keys.
pub(super) fn check_keys(if_exists: IfExists, keys: &[String]) -> Result<()> {
    if if_exists == IfExists::ReplacePartitions && keys.is_empty() {
        return Err(Error::sql("REPLACE_PARTITIONS requires PARTITION_BY")
            .hint("example: COPY ... TO 'directory' (PARTITION_BY (day), REPLACE_PARTITIONS)")
            .hint("to replace the whole directory, use OVERWRITE"));
    }
    Ok(())
}

/// Rejects FILENAME_PATTERN, for a single file or a Delta table.
pub(super) fn check_no_pattern(options: &PartitionedWriteOptions) -> Result<()> {
    let error = Error::sql("FILENAME_PATTERN requires a directory of plain files")
        .hint("example: COPY ... TO 'directory/' (FORMAT parquet, FILENAME_PATTERN 'sales_{i}')");
    if options.file_pattern.is_some() { Err(error) } else { Ok(()) }
}

/// Rejects options that the format would ignore.
pub(super) fn check_format(format: OutputFormat, file: &FileOptions) -> Result<()> {
    let is_csv = matches!(format, OutputFormat::Csv | OutputFormat::Tsv);
    let of_csv = file.delimiter.is_some() || file.escapes_formulas || file.has_byte_order_mark;
    let of_parquet = !file.metadata.is_empty()
        || file.row_group_rows.is_some()
        || !file.bloom_filters.is_empty()
        || file.no_statistics;
    let wrong = |what: &str| {
        Err(Error::sql(format!("{what} does not apply to the {} format", format.name()))
            .hint("remove the option or choose another FORMAT"))
    };
    if of_csv && !is_csv {
        return wrong("DELIMITER, BOM or ESCAPE_FORMULAS");
    }
    if file.quoted_columns.is_some() && !is_csv {
        return wrong("FORCE_QUOTE");
    }
    if file.sheets != Sheets::Default && format != OutputFormat::Xlsx {
        return wrong("the name of a sheet");
    }
    if file.no_header && !format.has_optional_header() {
        return wrong("HEADER");
    }
    if file.null_text.as_ref().is_some_and(|text| !text.is_empty()) && !format.has_null_text() {
        return wrong("NULLSTR");
    }
    let is_json = matches!(format, OutputFormat::Json | OutputFormat::Jsonl);
    if file.is_json_array.is_some() && !is_json {
        return wrong("ARRAY");
    }
    if (file.date_format.is_some() || file.timestamp_format.is_some()) && !is_csv && !is_json {
        return wrong("DATEFORMAT or TIMESTAMPFORMAT");
    }
    if of_parquet && format != OutputFormat::Parquet {
        return wrong("ROW_GROUP_SIZE, BLOOM_FILTER, KV_METADATA or STATISTICS");
    }
    match file.compression {
        Some(Compression::Snappy | Compression::Lz4 | Compression::Brotli)
            if format != OutputFormat::Parquet =>
        {
            wrong("this compression codec")
        }
        Some(_) if matches!(format, OutputFormat::Arrow | OutputFormat::Xlsx) => {
            wrong("COMPRESSION")
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::check_section;
    use swath_testing::generated_docs::table;

    #[test]
    fn the_manual_lists_the_options() {
        let rows = super::OPTION_DOCS.map(|(name, value, description)| {
            [format!("`{}`", format!("{name} {value}").trim()), description.to_string()]
        });
        check_section(
            "docs/reference/options.md",
            "copy-options",
            &table(["Option", "Description"], rows),
        );
    }
}
