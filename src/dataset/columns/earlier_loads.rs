//! How the source of COPY INTO is read, given what earlier loads have seen of its columns.

use std::collections::HashMap;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::quote_literal;
use swath_common::values::parse::DateOrder;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::OnError;
use swath_formats::text::type_inference::{Evidence, NotationConflict, SeenNotation};
use swath_storage::load_record::{ColumnEntry, hash};

use crate::options::ReadOptions;
use crate::partitions::hive_partitions::has_key;
use crate::provider::table_schema;
use crate::{Dataset, DatasetFile};

#[derive(Debug)]
pub struct EarlierLoads {
    notations: HashMap<u32, SeenNotation>,
    on_error: OnError,
}

/// The entry which records that a column of a table is VARCHAR only because it had no values.
pub fn untyped_entry(column: &str) -> ColumnEntry {
    let SeenNotation { flags, currency } = SeenNotation::NO_VALUES;
    ColumnEntry { name: hash_name(column), flags, currency }
}

fn hash_name(column: &str) -> u32 {
    hash(column.to_lowercase()) as u32
}

impl EarlierLoads {
    /// `options` are those that the user wrote.
    pub fn new(entries: &[ColumnEntry], options: &ReadOptions) -> Self {
        let mut notations: HashMap<u32, SeenNotation> = HashMap::new();
        for &ColumnEntry { name, flags, currency } in entries {
            notations.entry(name).or_default().merge(SeenNotation { flags, currency });
        }
        EarlierLoads { notations, on_error: options.format.csv.on_error }
    }

    fn notation(&self, column: &str) -> SeenNotation {
        self.notations.get(&hash_name(column)).copied().unwrap_or_default()
    }

    /// Whether a load has inferred that the column is numeric.
    pub(crate) fn has_inferred_numbers(&self, column: &str) -> bool {
        self.notation(column).is_inferred()
    }

    /// Whether a load has shown that the periods of the column are decimal points.
    pub(crate) fn has_decimal_points(&self, column: &str) -> bool {
        self.notation(column).shows_decimal_point()
    }

    /// Adapts a column whose type is given.
    ///
    /// # Errors
    /// When its values might be misread, or the loaded ones might have been.
    pub(crate) fn adapt(&self, evidence: &Evidence, spec: &mut ColumnSpec) -> Result<()> {
        let followed = evidence.follow_earlier(self.notation(&spec.name), spec);
        followed.map_err(|conflict| conflict_error(&spec.name, &conflict))?;
        // The scan would reject every row, and the file would be recorded.
        if self.on_error != OnError::Error
            && spec.data_type.is_temporal()
            && spec.order == DateOrder::Iso
            && evidence.has_ambiguous_dates()
        {
            let message = format!("cannot determine the order of day and month in `{}`", spec.name);
            return Err(Error::data(message)
                .with_code(ErrorCode::InvalidTextRepresentation)
                .hint("specify it: FROM read_csv(..., dateformat => '%d/%m/%Y')"));
        }
        Ok(())
    }

    /// The entries that a load of a dataset adds to the record.
    pub fn new_entries(&self, dataset: &Dataset) -> Vec<ColumnEntry> {
        let columns = dataset.columns.iter().map(|column| (&column.name, column.seen_notation));
        let keys = dataset.partitions.fields.iter().filter(|key| {
            key.data_type().is_numeric()
                && !dataset.options.types.contains_key(&key.name().to_lowercase())
        });
        let keys = keys.map(|key| (key.name(), SeenNotation::INFERRED_NUMBERS));
        let entry = |(name, seen): (&String, SeenNotation)| {
            let earlier = self.notation(name);
            let mut merged = earlier;
            merged.merge(seen);
            let SeenNotation { flags, currency } = seen;
            (merged != earlier).then(|| ColumnEntry { name: hash_name(name), flags, currency })
        };
        columns.chain(keys).filter_map(entry).collect()
    }
}

impl Dataset {
    /// The position of the virtual column `filename`, under any name.
    pub fn filename_position(&self) -> Option<usize> {
        self.options.filename.then_some(self.columns.len() + self.partitions.fields.len())
    }

    /// The same files with that column.
    pub fn with_filename(&self) -> Dataset {
        let mut named = self.clone();
        if !named.options.filename {
            named.options.filename = true;
            named.options.filename_alias = Some("__swath_filename".into());
            named.schema = table_schema(&named.columns, &named.partitions, &named.options);
            for file in &mut named.files {
                file.statistics.take();
            }
        }
        named
    }

    /// The names of the files that have neither a column nor a partition key for this position.
    pub fn files_without(&self, idx: usize) -> impl Iterator<Item = &str> {
        let lacks = move |file: &&DatasetFile| match self.columns.get(idx) {
            Some(spec) => {
                file.layout.as_ref().is_ok_and(|it| it.position_of_column(spec).is_none())
            }
            None => {
                let key = file.partition_values.get(idx - self.columns.len());
                key.is_some_and(|value| value.is_null())
                    && !has_key(&file.source.name, self.schema.field(idx).name())
            }
        };
        self.files.iter().filter(lacks).map(|file| file.source.name.as_str())
    }
}

fn conflict_error(column: &str, conflict: &NotationConflict) -> Error {
    const COMMA: &str = "FROM read_csv(..., decimal => ',', thousands => '.')";
    const POINT: &str = "FROM read_csv(..., thousands => ',')";
    let error = match conflict {
        NotationConflict::OtherDecimal(decimal) => {
            let (found, other, call) = match decimal {
                b',' => ("comma", "point", COMMA),
                _ => ("point", "comma", POINT),
            };
            Error::data(format!(
                "the file has a decimal {found}, but earlier loads assumed a decimal {other} for `{column}`"
            ))
            .hint(format!("check the loaded values, and then specify the notation: {call}"))
        }
        NotationConflict::TwoReadings => Error::data(format!(
            "cannot determine the decimal separator of `{column}`: the file is not written like those of earlier loads"
        ))
        .hint(format!("if 1.500 is one thousand five hundred: {COMMA}"))
        .hint(format!("if it is one and a half: {POINT}")),
        NotationConflict::OtherCurrency(unit) => Error::data(format!(
            "`{column}` has amounts in {unit}, but earlier loads had another currency"
        ))
        .hint(format!(
            "to load them as they are: FROM read_csv(..., units => [{}])",
            quote_literal(unit)
        )),
    };
    error.with_code(ErrorCode::InvalidTextRepresentation)
}
