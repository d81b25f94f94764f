//! Writers of CSV, JSON and Parquet with random settings, of the kinds that common tools use.

use std::io::Write;
use std::ops::Range;

use arrow::array::{RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};

use super::pick;
use super::table::{COLUMNS, Row};
use crate::formats::oracle::Random;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Format {
    Csv,
    HeaderlessCsv,
    Json,
    Parquet,
}

pub(super) struct Writer {
    format: Format,
    /// Indexes into `COLUMNS`, in the order of the file.
    columns: Vec<usize>,
    /// Decides the settings, which are the same for all files of this writer.
    seed: u64,
}

impl Writer {
    pub(super) fn random(format: Format, columns: Range<usize>, random: &mut Random) -> Self {
        let mut columns: Vec<usize> = columns.collect();
        if format != Format::HeaderlessCsv {
            columns.rotate_left(pick(random, &[0, 0, 3, 5]));
        }
        Writer { format, columns, seed: random.below(usize::MAX) as u64 }
    }

    /// The extension and the content of a file.
    pub(super) fn write(&self, rows: &[Row]) -> (String, Vec<u8>) {
        let random = &mut Random(self.seed);
        let (extension, text) = match self.format {
            Format::Csv | Format::HeaderlessCsv => ("csv", self.write_csv(rows, random)),
            Format::Json => ("json", self.write_json(rows, random)),
            Format::Parquet => return ("parquet".to_string(), self.write_parquet(rows, random)),
        };
        match random.below(4) {
            0 if !text.is_empty() => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
                encoder.write_all(text.as_bytes()).expect("written");
                (format!("{extension}.gz"), encoder.finish().expect("finished"))
            }
            1 if !text.is_empty() => {
                (format!("{extension}.zst"), zstd::encode_all(text.as_bytes(), 1).expect("written"))
            }
            _ => (extension.to_string(), text.into_bytes()),
        }
    }

    fn write_csv(&self, rows: &[Row], random: &mut Random) -> String {
        let delimiter = pick(random, &[",", ",", "\t", ";", "|"]);
        let newline = pick(random, &["\n", "\r\n"]);
        let (quotes_strings, quotes_all) =
            pick(random, &[(false, false), (false, false), (true, false), (true, true)]);
        let field = |value: &str, is_string: bool| {
            let is_special = value.contains(delimiter) || value.contains(['"', '\n']);
            match !value.is_empty() && (is_special || quotes_all || (quotes_strings && is_string)) {
                true => format!("\"{}\"", value.replace('"', "\"\"")),
                false => value.to_string(),
            }
        };
        let line = |fields: Vec<String>| fields.join(delimiter) + newline;
        let mut text = String::new();
        if self.format == Format::Csv {
            text.push_str(pick(random, &["", "", "\u{feff}"]));
            text += &line(self.columns.iter().map(|&idx| field(COLUMNS[idx].0, true)).collect());
        }
        for row in rows {
            let fields =
                self.columns.iter().map(|&idx| field(&row[idx], COLUMNS[idx].1 == DataType::Utf8));
            text += &line(fields.collect());
        }
        text
    }

    fn write_json(&self, rows: &[Row], random: &mut Random) -> String {
        let [omits_nulls, escapes_unicode, is_array] = [(); 3].map(|()| random.below(3) == 0);
        let member = |idx: usize, value: &str| {
            let (name, data_type, _) = &COLUMNS[idx];
            match data_type {
                _ if value.is_empty() => format!("\"{name}\":null"),
                DataType::Int64 | DataType::Float64 | DataType::Boolean => {
                    format!("\"{name}\":{value}")
                }
                _ => format!("\"{name}\":{}", serde_json::Value::from(value)),
            }
        };
        let mut lines = Vec::new();
        for row in rows {
            let present = self.columns.iter().filter(|&&idx| !omits_nulls || !row[idx].is_empty());
            let members: Vec<String> = present.map(|&idx| member(idx, &row[idx])).collect();
            lines.push(format!("{{{}}}\n", members.join(",")));
        }
        let text = if is_array { format!("[{}]", lines.join(",")) } else { lines.concat() };
        match escapes_unicode {
            true => text.replace('ö', "\\u00f6").replace('配', "\\u914d"),
            false => text,
        }
    }

    fn write_parquet(&self, rows: &[Row], random: &mut Random) -> Vec<u8> {
        let codecs = [
            Compression::UNCOMPRESSED,
            Compression::SNAPPY,
            Compression::LZ4_RAW,
            Compression::ZSTD(Default::default()),
        ];
        let statistics =
            [EnabledStatistics::None, EnabledStatistics::Chunk, EnabledStatistics::Page];
        // Without dictionaries, version 2 uses the delta encodings.
        let versions = [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0];
        let properties = WriterProperties::builder()
            .set_compression(pick(random, &codecs))
            .set_statistics_enabled(pick(random, &statistics))
            .set_writer_version(pick(random, &versions))
            .set_dictionary_enabled(random.below(2) == 0)
            .set_max_row_group_row_count(pick(random, &[None, Some(4 + rows.len() / 5)]))
            .set_write_batch_size(50)
            .set_data_page_row_count_limit(pick(random, &[50, 20_000]))
            .build();
        let columns = self.columns.iter().map(|&idx| (idx, stored_type(&COLUMNS[idx].1, random)));
        encode_parquet(rows, columns.collect(), Some(properties))
    }
}

/// A type that holds the same values.
fn stored_type(data_type: &DataType, random: &mut Random) -> DataType {
    match (data_type, random.below(3)) {
        (DataType::Int64, 0) => DataType::Int32,
        (DataType::Utf8, 0) => DataType::LargeUtf8,
        (DataType::Utf8, 1) => {
            DataType::Dictionary(Box::new(DataType::Int8), Box::new(DataType::Utf8))
        }
        (DataType::Timestamp(..), 0) => DataType::Timestamp(TimeUnit::Millisecond, None),
        (DataType::Timestamp(..), 1) => DataType::Timestamp(TimeUnit::Nanosecond, None),
        _ => data_type.clone(),
    }
}

/// All columns, with the default settings.
pub(super) fn plain_parquet(rows: &[Row]) -> Vec<u8> {
    encode_parquet(rows, COLUMNS.iter().map(|column| column.1.clone()).enumerate().collect(), None)
}

fn encode_parquet(
    rows: &[Row],
    columns: Vec<(usize, DataType)>,
    properties: Option<WriterProperties>,
) -> Vec<u8> {
    let arrays = columns.into_iter().map(|(idx, data_type)| {
        let strings: StringArray =
            rows.iter().map(|row| (!row[idx].is_empty()).then_some(row[idx].as_str())).collect();
        (COLUMNS[idx].0, cast(&strings, &data_type).expect("a cast"))
    });
    // A column without NULLs is stored as required.
    let batch = RecordBatch::try_from_iter(arrays).expect("a batch");
    let mut writer =
        ArrowWriter::try_new(Vec::new(), batch.schema(), properties).expect("a writer");
    writer.write(&batch).expect("written");
    writer.into_inner().expect("finished")
}
