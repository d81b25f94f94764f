//! Catalog lookups for completion: functions, settings, columns and partition values.
//!
//! A lookup may read files, so its result is cached for a few seconds. A failed lookup offers
//! nothing and reports no error.

use std::time::{Duration, Instant};

use datafusion::arrow::array::Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use rustyline::completion::Pair;
use swath_common::units::quote_literal;
use swath_sql::statement::table_names::quote_name;

use super::Completion;
use super::context::Source;
use super::ranking::matching;

const CACHE_TTL: Duration = Duration::from_secs(10);
/// The maximum number of partition values to offer.
const VALUES_MAX: usize = 200;
/// The maximum number of tables whose columns are offered before FROM is typed.
const KNOWN_TABLES_MAX: usize = 200;

impl Completion {
    /// The functions whose names begin with `lower`, displayed with their arguments.
    pub(super) fn functions(&self, lower: &str) -> Vec<Pair> {
        let signatures = self.session.function_signatures().into_iter();
        signatures
            .filter(|(name, _)| name.to_lowercase().starts_with(lower))
            .map(|(name, display)| Pair { display, replacement: format!("{name}(") })
            .collect()
    }

    pub(super) fn settings(&self, word: &str) -> Vec<Pair> {
        let names = self.first_column("SELECT name FROM information_schema.df_settings ORDER BY 1");
        // DataFusion has too many settings to list, unless their prefix is being typed.
        let is_asked_for = |name: &&str| !name.starts_with("datafusion.") || word.starts_with("da");
        matching(names.iter().map(String::as_str).filter(is_asked_for), word)
    }

    /// The first tables and views of the session.
    pub(super) fn known_sources(&self) -> Vec<Source> {
        let names = self.session.table_names().into_iter().take(KNOWN_TABLES_MAX);
        let source = |name: String| Source {
            query: format!("FROM {}", quote_name(&name)),
            names: Vec::new(),
        };
        names.map(source).collect()
    }

    /// The fields of the struct at `path`, which starts with a column; the columns if it is empty.
    pub(super) fn fields(&self, source: &Source, path: &[String]) -> Vec<String> {
        self.cached(&format!("fields {path:?} of {}", source.query), || {
            let columns = self.session.column_fields(&source.query);
            let fields = path.iter().try_fold(columns, |fields, name| {
                let field = fields.iter().find(|field| field.name().to_lowercase() == *name)?;
                match field.data_type() {
                    DataType::Struct(fields) => Some(fields.to_vec()),
                    _ => None,
                }
            });
            fields.iter().flatten().map(|field| field.name().clone()).collect()
        })
    }

    /// The values of a partition key in the sources of a statement that begin with `word`.
    pub(super) fn partition_values(
        &self,
        sources: &[Source],
        key: &str,
        word: &str,
    ) -> Vec<String> {
        let key = key.replace('"', "\"\"");
        let word = quote_literal(&word.to_lowercase());
        let of_source = |arguments: String| {
            let sql = format!(
                "SELECT DISTINCT \"{key}\" FROM partitions({arguments}) \
                 WHERE starts_with(lower(CAST(\"{key}\" AS VARCHAR)), {word}) ORDER BY 1 LIMIT {VALUES_MAX}"
            );
            self.first_column(&sql)
        };
        let arguments = |source: &Source| {
            let location = self.session.whole_location(&source.query).map(|it| quote_literal(&it));
            location.or_else(|| Some(self.session.whole_source(source.names.first()?)?.1))
        };
        sources.iter().filter_map(arguments).flat_map(of_source).collect()
    }

    /// The first column of a query's result as strings. Empty if the query fails.
    fn first_column(&self, sql: &str) -> Vec<String> {
        self.cached(sql, || {
            let Ok(result) = self.session.query(sql) else { return Vec::new() };
            let options = FormatOptions::default();
            let mut values = Vec::new();
            for batch in result.batches() {
                let Ok(format) = ArrayFormatter::try_new(batch.column(0), &options) else {
                    continue;
                };
                values.extend((0..batch.column(0).len()).map(|row| format.value(row).to_string()));
            }
            values
        })
    }

    fn cached(&self, key: &str, lookup: impl FnOnce() -> Vec<String>) -> Vec<String> {
        if let Some((when, found)) = self.cache.borrow().get(key)
            && when.elapsed() < CACHE_TTL
        {
            return found.clone();
        }
        let found = lookup();
        if found.is_empty() {
            // Not cached: the table or file may be created in a moment.
            return found;
        }
        self.cache.borrow_mut().insert(key.to_string(), (Instant::now(), found.clone()));
        found
    }
}
