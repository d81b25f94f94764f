//! How the source of COPY INTO is read, given what earlier loads have seen of its columns.

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};

use datafusion::arrow::datatypes::{DataType, Field};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::DateOrder;
use swath_formats::FileLayout;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::OnError;
use swath_formats::text::type_inference::{Evidence, NotationConflict, SeenNotation};
use swath_storage::load_record::{ColumnEntry, SourceColumn, SourceColumns, ValueUses, hash};

use crate::options::ReadOptions;
use crate::partitions::hive_partitions::has_key;
use crate::provider::table_schema;
use crate::{Dataset, DatasetFile};

#[derive(Debug, Clone)]
pub struct EarlierLoads {
    /// The last columns of the source. If it is new, those of the other sources of the table, the
    /// latest first, until the files are inspected.
    sources: Vec<SourceColumns>,
    source: u32,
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
    /// `sources` are the columns in the record, and `source` identifies those of this load.
    /// `options` are those that the user wrote.
    pub fn new(
        entries: &[ColumnEntry],
        mut sources: Vec<SourceColumns>,
        source: u32,
        options: &ReadOptions,
    ) -> Self {
        let mut notations: HashMap<u32, SeenNotation> = HashMap::new();
        for &ColumnEntry { name, flags, currency } in entries {
            notations.entry(name).or_default().merge(SeenNotation { flags, currency });
        }
        // The option `rename` may be newer than the record.
        let inherited = options
            .renames
            .iter()
            .filter_map(|(old, new)| Some((hash_name(new), *notations.get(&hash_name(old))?)));
        for (name, notation) in Vec::from_iter(inherited) {
            notations.entry(name).or_default().merge(notation);
        }
        sources.sort_by_key(|it| (it.source != source, std::cmp::Reverse(it.generation)));
        for SourceColumns { columns, .. } in &mut sources {
            let names: HashSet<String> = columns.iter().map(|it| it.name.to_lowercase()).collect();
            for column in columns {
                let new = options.renames.get(&column.name.to_lowercase());
                if let Some(new) = new.filter(|new| !names.contains(&new.to_lowercase())) {
                    column.name.clone_from(new);
                }
            }
        }
        EarlierLoads { sources, source, notations, on_error: options.format.csv.on_error }
    }

    /// Keeps the columns of the source that these files continue. Files in a new directory, such as
    /// that of a day, continue a source if they have only gained columns, or only lost some.
    pub(crate) fn for_files(&self, files: &[(&str, &FileLayout)], keys: &[Field]) -> Self {
        let list_names = || {
            let layouts = files.chunk_by(|one, other| std::ptr::eq(one.1, other.1));
            let columns = layouts.flat_map(|run| &run[0].1.columns).map(|column| &column.name);
            columns.chain(keys.iter().map(Field::name)).map(|name| name.to_lowercase()).collect()
        };
        let names: LazyCell<HashSet<String>, _> = LazyCell::new(list_names);
        let is_continued = |known: &&SourceColumns| {
            let shared = known.columns.iter().filter(|it| names.contains(&it.name.to_lowercase()));
            known.source == self.source || shared.count() == names.len().min(known.columns.len())
        };
        let sources = Vec::from_iter(self.sources.iter().find(is_continued).cloned());
        EarlierLoads { sources, notations: self.notations.clone(), ..*self }
    }

    /// The columns that the source has had.
    pub(crate) fn columns(&self) -> &[SourceColumn] {
        self.sources.first().map_or(&[], |source| &source.columns)
    }

    pub(crate) fn column(&self, name: &str) -> Option<&SourceColumn> {
        let lower = name.to_lowercase();
        self.columns().iter().find(|column| column.name.to_lowercase() == lower)
    }

    fn notation(&self, column: &str) -> SeenNotation {
        self.notations.get(&hash_name(column)).copied().unwrap_or_default()
    }

    /// Whether a load has inferred that the column is numeric.
    pub(crate) fn has_inferred_numbers(&self, column: &str) -> bool {
        self.notation(column).is_inferred()
    }

    /// Whether a load has shown that the periods of the column are decimal points.
    pub(crate) fn has_decimal_points(&self, column: &str, new: &Evidence) -> bool {
        self.notation(column).shows_decimal_point(new)
    }

    /// Gives a column the notation of earlier loads, where its own values leave that open.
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

    /// The columns of the source after a load of a dataset, whose query has these `uses` of each
    /// column.
    pub fn new_columns(&self, dataset: &Dataset, uses: &[ValueUses]) -> Vec<SourceColumn> {
        let mut columns = self.columns().to_vec();
        let count = dataset.columns.len() + dataset.partitions.fields.len();
        for (idx, field) in dataset.schema.fields().iter().enumerate().take(count) {
            let spec = dataset.columns.get(idx);
            let seen_type = spec.and_then(|spec| spec.seen_type.as_ref());
            let mut new = SourceColumn {
                name: field.name().clone(),
                data_type: seen_type.unwrap_or(field.data_type()).clone(),
                is_converted: dataset.is_converted(idx),
                uses: uses.get(idx).copied().unwrap_or_default(),
            };
            let lower = new.name.to_lowercase();
            let Some(old) = columns.iter_mut().find(|it| it.name.to_lowercase() == lower) else {
                columns.push(new);
                continue;
            };
            let options = &dataset.options;
            let is_given =
                options.types.contains_key(&lower) && !options.types_from_use.contains(&lower);
            // With another type, the user has accepted that later rows differ from earlier ones.
            if !is_given || old.data_type == new.data_type {
                new.uses = new.uses.union(old.uses);
            }
            new.is_converted |= old.is_converted && !new.data_type.is_string();
            *old = SourceColumn { name: old.name.clone(), ..new };
        }
        columns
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

/// The hint that gives a column a wider type, although earlier loads depend on the one that it has.
pub fn suggest_source_type(column: &str, kept: &DataType, wider: &DataType) -> String {
    let [kept, wider] = [kept, wider].map(sql_type_name);
    format!(
        "earlier loads have used `{column}` as {kept}; if their rows are right and it is {wider} from now on, load once with types => {{{}: {}}} in the read function",
        quote_literal(column),
        quote_literal(&wider)
    )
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
        NotationConflict::OtherOrder(order) => Error::data(format!(
            "the dates of `{column}` have the {} first, but earlier loads assumed another order",
            order.first().unwrap_or_default()
        ))
        .hint("check the loaded dates, and then specify the order: FROM read_csv(..., dateformat => ...)"),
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
