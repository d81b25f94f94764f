//! Stops a statement that would order numbers or dates as strings.
//!
//! The binder has given sort keys to the strings whose values are certain. So what a bound plan
//! still orders as strings either has several readings, or is combined with other strings.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{ExprSchemable, LogicalPlan};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::nested_types::{contains_type, element_of, fields_of};
use swath_common::sql_type::sql_type_name;
use swath_common::traverse::TraverseSubqueries;
use swath_common::units::quote_literal;
use swath_dataset::Dataset;
use swath_dataset::columns::field_text::has_notation;
use swath_dataset::columns::string_order::{Ordering, Remedy, StringOrder, find_scanned_dataset};
use swath_plan::field_text::{Reach, ValueSource, list_ordered_values, trace};

use super::explain::explain_type_error;
use super::{Inference, InferredColumn, Inputs};
use crate::planner::lineage::{Origin, Usage, Use};

/// Strings that a statement orders although they are numbers or dates.
struct Misordered {
    dataset: Arc<Dataset>,
    column: usize,
    /// The positions of the fields that lead to them, in a column of structs.
    path: Vec<usize>,
    order: StringOrder,
}

impl Inputs {
    /// Fails if the result depends on the order of such strings. Reads files to explain that.
    pub(super) fn check_order(&self, plan: &LogicalPlan, usage: &Usage) -> Result<()> {
        if self.is_summary {
            return Ok(());
        }
        let is_printed = |column: &&InferredColumn| {
            column.inference == Inference::Converted
                && usage.has(column.origin, &Use::OrderedAsText)
                && column.spec().is_some_and(has_notation)
        };
        if let Some(column) = self.columns.iter().find(is_printed) {
            return Err(printed_error(column));
        }
        if !self.sources.iter().any(|source| source.dataset.has_string_orders()) {
            return Ok(());
        }
        let mut found = None;
        // The closure does not fail.
        let _ = plan.apply_deep(|node| {
            if found.is_none() {
                found = find_misordered(node);
            }
            Ok(TreeNodeRecursion::Continue)
        });
        found.map_or(Ok(()), |found| Err(self.order_error(&found)))
    }

    fn order_error(&self, found: &Misordered) -> Error {
        let origin = Origin { dataset: found.dataset.id, column: found.column };
        let is_mostly_typed = |it: &&InferredColumn| {
            it.origin == origin
                && matches!(it.inference, Inference::MostlyTyped(_))
                && found.order.has_words
                && !found.is_in_database()
        };
        let name = found.name();
        let error = if let Some(column) = self.columns.iter().find(is_mostly_typed) {
            explain_type_error(Error::data(format!("cannot order `{name}` by value")), column)
        } else {
            let StringOrder { ordering, description, has_words, .. } = &found.order;
            let more = match ordering {
                Ordering::Unknown if *has_words => " and some other strings",
                Ordering::Unknown => "",
                _ => ", which are in a list or meet other strings here",
            };
            let message = format!(
                "cannot order `{name}` by value: it was read as VARCHAR, but holds \
                 {description}{more}"
            );
            found.list_hints().into_iter().fold(Error::data(message), Error::hint)
        };
        let operand = found.operand();
        let error = error
            .with_code(ErrorCode::AmbiguousInput)
            .hint(format!("to order the strings as they are written: {operand}::VARCHAR"));
        locate(error, &found.dataset, found.column)
    }
}

/// The error for a column with a notation, whose text is ordered in place of its values.
fn printed_error(column: &InferredColumn) -> Error {
    let name = column.name();
    let message = format!(
        "cannot order `{name}` by value: it becomes VARCHAR where it is combined with strings"
    );
    let error = Error::data(message)
        .with_code(ErrorCode::AmbiguousInput)
        .hint("order the column itself, and combine the result with the strings")
        .hint(format!("to order the strings as they are written: {}::VARCHAR", quote_name(name)));
    locate(error, &column.source.dataset, column.origin.column)
}

/// Points an error at the first file that has a column, unless it has a place.
fn locate(error: Error, dataset: &Dataset, column: usize) -> Error {
    let file = dataset.files.iter().find(|file| {
        dataset.columns.get(column).is_none_or(|spec| {
            file.layout.as_deref().is_ok_and(|layout| layout.position_of_column(spec).is_some())
        })
    });
    match file {
        Some(file) if error.place().is_none() => error.at(Place::file(&file.source.name)),
        _ => error,
    }
}

fn find_misordered(node: &LogicalPlan) -> Option<Misordered> {
    let inputs = node.inputs();
    let exprs = node.expressions();
    let mut ordered = list_ordered_values(node, &exprs);
    if ordered.is_empty() {
        return None;
    }
    let schema = merge_schema(&inputs);
    ordered.retain(|value| {
        value.get_type(&schema).is_ok_and(|it| contains_type(&it, DataType::is_string))
    });
    let traces = ordered.into_iter().map(|value| trace(value, &inputs, &[], Reach::Contents));
    let mut sources = traces.filter(|it| !it.is_number_key).flat_map(|it| it.sources);
    sources.find_map(|source| Misordered::from_source(&source))
}

impl Misordered {
    fn from_source(source: &ValueSource<'_>) -> Option<Self> {
        let (scan, column, path) = match source {
            ValueSource::Column(scan, column) => (*scan, *column, Vec::new()),
            ValueSource::Part(scan, column, path) => (*scan, *column, path.clone()),
            _ => return None,
        };
        let dataset = find_scanned_dataset(scan)?;
        let order = dataset.string_order(column, &path)?.clone();
        let is_wrong = order.ordering != Ordering::EitherWay;
        is_wrong.then_some(Misordered { dataset, column, path, order })
    }

    /// The name of the column, and those of the fields after it.
    fn name(&self) -> String {
        let mut field = self.dataset.schema.field(self.column);
        let mut name = field.name().clone();
        for position in &self.path {
            let mut parent = field.data_type();
            while let Some(item) = element_of(parent) {
                parent = item;
            }
            let Some(child) = fields_of(parent).get(*position) else { break };
            field = child.as_ref();
            name = format!("{name}.{}", field.name());
        }
        name
    }

    fn is_nested(&self) -> bool {
        self.dataset.schema.field(self.column).data_type().is_nested()
    }

    fn is_key(&self) -> bool {
        self.column >= self.dataset.columns.len()
    }

    /// Whether they are in an SQLite file, which has no options for notations and invalid values.
    fn is_in_database(&self) -> bool {
        self.dataset.sqlite_table().is_some()
    }

    /// What stands for one of the strings in a hint.
    fn operand(&self) -> String {
        if self.is_nested() { "x".to_string() } else { quote_name(&self.name()) }
    }

    /// The options of the read function that give the values, or else expressions.
    fn list_hints(&self) -> Vec<String> {
        let remedies = self.order.remedies.iter();
        let mut hints = Vec::from_iter(remedies.clone().filter_map(|it| self.format_options(it)));
        if hints.is_empty() {
            hints.extend(remedies.filter_map(|it| self.format_expression(it)));
        }
        if hints.is_empty() {
            let operand = self.operand();
            hints.push(format!(
                "convert the strings first, as with try_strptime({operand}, format)"
            ));
        }
        hints
    }

    /// `None` unless the remedy is an option that applies to these strings.
    fn format_options(&self, remedy: &Remedy) -> Option<String> {
        let StringOrder { data_type, has_words, .. } = &self.order;
        let is_column = !self.is_nested() && !self.is_key();
        // Fields and keys have only the options for dates, and none for invalid values.
        if self.is_in_database() || !is_column && (*has_words || !data_type.is_temporal()) {
            return None;
        }
        let types = format!("{{{}: '{}'}}", quote_literal(&self.name()), sql_type_name(data_type));
        let (purpose, mut options) = match remedy {
            Remedy::Options { purpose, options } if *has_words => {
                (*purpose, format!("{options}, types => {types}"))
            }
            Remedy::Options { purpose, options } => (*purpose, options.clone()),
            Remedy::Type if is_column => ("to read their values", format!("types => {types}")),
            Remedy::Type if self.is_key() => {
                ("to read their values", format!("hive_types => {types}"))
            }
            _ => return None,
        };
        let mut purpose = purpose.to_string();
        if *has_words {
            purpose.push_str(", with NULL for the other strings");
            options.push_str(", on_error => 'null'");
        }
        Some(format!("{purpose}: add {options} to the options of {}", self.dataset.read_function()))
    }

    /// `None` unless the remedy is an expression.
    fn format_expression(&self, remedy: &Remedy) -> Option<String> {
        let operand = self.operand();
        let digits = |decimal: char| {
            let signed = format!("regexp_replace({operand}, '[−–(]', '-')");
            format!("regexp_replace({signed}, '[^0-9{decimal}-]', '', 'g')")
        };
        let (purpose, value) = match remedy {
            Remedy::Options { .. } | Remedy::Type => return None,
            Remedy::Cast => {
                let data_type = sql_type_name(&self.order.data_type);
                ("to order their values", format!("TRY_CAST({operand} AS {data_type})"))
            }
            Remedy::Digits('.') => (
                "if the period is the decimal separator",
                format!("TRY_CAST({} AS DOUBLE)", digits('.')),
            ),
            Remedy::Digits(_) => (
                "if the comma is the decimal separator",
                format!("TRY_CAST(replace({}, ',', '.') AS DOUBLE)", digits(',')),
            ),
            Remedy::Format(format) => {
                ("to order their values", format!("try_strptime({operand}, '{format}')"))
            }
        };
        Some(format!("{purpose}: {value}"))
    }
}

fn quote_name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
