//! The logical type of an expression, derived from those of its operands.

use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::{Column, DFSchema};
use datafusion::logical_expr::{Expr, ExprSchemable};
use swath_functions::annotation;
use swath_functions::cast::implicit;
use swath_functions::json::entries::{JSON_COLUMNS, JSON_EACH, JSON_TREE};
use swath_functions::json::lookup::JSON_MATCHES;
use swath_functions::list::higher_order::{CAUGHT, NAMED, NUMBERED};
use swath_functions::registry::{Property, has_property};
use swath_functions::struct_map::lookup;
use swath_functions::window::general;

use super::implicit_casts::{is_null_literal, string_literal};
use super::logical::{KEY, LogicalType, LogicalTypeExt, VALUE};

/// The types of the columns that expressions refer to.
pub(crate) struct ColumnTypes<'a> {
    pub(crate) schema: &'a DFSchema,
    pub(crate) logical_type: &'a dyn Fn(&Column) -> Option<LogicalType>,
}

impl ColumnTypes<'_> {
    pub(crate) fn derive_type(&self, expr: &Expr) -> Option<LogicalType> {
        let (name, args) = match expr {
            Expr::Column(column) | Expr::OuterReferenceColumn(_, column) => {
                return (self.logical_type)(column);
            }
            Expr::Alias(named) => return self.derive_type(&named.expr),
            // A cast that only changes the layout of strings, or the other elements of a nested
            // value.
            Expr::Cast(cast) if implicit::is_cast(expr) => {
                let target = cast.field.data_type();
                return self
                    .derive_type(&cast.expr)
                    .filter(|_| target.is_string() || target.is_nested());
            }
            Expr::Lambda(lambda) => return self.derive_type(&lambda.body),
            Expr::Case(case) => {
                let results =
                    case.when_then_expr.iter().map(|(_, result)| result).chain(&case.else_expr);
                return self.unify(results.map(Box::as_ref));
            }
            Expr::Unnest(unnest) => return self.derive_item_type(&unnest.expr),
            _ if let Some(declared) = LogicalType::from_annotation(expr) => return Some(declared),
            Expr::ScalarFunction(call) => (call.name(), &call.args[..]),
            Expr::HigherOrderFunction(call) => (call.func.name(), &call.args[..]),
            Expr::AggregateFunction(call) => (call.func.name(), &call.params.args[..]),
            Expr::WindowFunction(call) => (call.fun.name(), general::written_arguments(call)),
            _ => return None,
        };
        let is = |property| has_property(name, property);
        if is(Property::ReturnsJson) {
            Some(LogicalType::Json)
        } else if is(Property::ReturnsUuid) {
            Some(LogicalType::Uuid)
        } else if is(Property::PicksValue) && matches!(expr, Expr::WindowFunction(_)) {
            // The third argument of `lag` is its default.
            self.unify(args.iter().step_by(2))
        } else if is(Property::PicksValue) || name == annotation::NAME {
            self.derive_type(args.first()?)
        } else if is(Property::PicksItem) {
            self.derive_item_type(args.first()?)
        } else if is(Property::ListsArguments) {
            // Beside JSON, a literal in a list remains a string.
            let item = self.unify(args.iter()).filter(|item| {
                *item != LogicalType::Json || args.iter().all(|arg| string_literal(arg).is_none())
            });
            item.map(LogicalType::into_list)
        } else if is(Property::UnifiesArguments) || is(Property::CombinesLists) {
            self.unify(args.iter())
        } else {
            self.derive_nested_type(expr, name, args)
        }
    }

    /// The functions that build nested values or take them apart, each in its own way.
    fn derive_nested_type(&self, call: &Expr, name: &str, args: &[Expr]) -> Option<LogicalType> {
        let list = LogicalType::into_list;
        let of_entry = |map: &Expr, part: &str| self.derive_item_type(map)?.field(part).cloned();
        match (name, args) {
            ("named_struct", _) => self.with_field_names(
                call,
                args.iter().skip(1).step_by(2).map(|value| self.derive_type(value)),
            ),
            ("struct", _) => {
                self.with_field_names(call, args.iter().map(|value| self.derive_type(value)))
            }
            ("arrays_zip", _) => self
                .with_field_names(call, args.iter().map(|items| self.derive_item_type(items)))
                .map(list),
            ("struct_values", [row]) => self.with_field_names(
                call,
                self.field_types(row, &self.derive_type(row)?)?.into_iter(),
            ),
            ("struct_insert" | "struct_update" | "struct_concat", _) => {
                self.merge_structs(call, args)
            }
            ("get_field", [value, path @ ..]) => {
                path.iter().try_fold(self.derive_type(value)?, |parent, name| match parent {
                    LogicalType::Map(entry) => entry.field(VALUE).cloned(),
                    row => row.field(string_literal(name)?).cloned(),
                })
            }
            ("map", [keys, values]) => {
                LogicalType::new_map(self.derive_item_type(keys), self.derive_item_type(values))
            }
            ("map_from_entries", [entries]) => {
                let [key, value] =
                    self.field_types(entries, &self.derive_item_type(entries)?)?.try_into().ok()?;
                LogicalType::new_map(key, value)
            }
            ("histogram", [value]) => LogicalType::new_map(self.derive_type(value), None),
            ("array_histogram" | "list_histogram", [items]) => {
                LogicalType::new_map(self.derive_item_type(items), None)
            }
            ("map_concat", _) => self.unify(args.iter()),
            ("map_keys", [map]) => of_entry(map, KEY).map(list),
            ("map_values", [map]) => of_entry(map, VALUE).map(list),
            ("map_entries", [map]) => self.derive_item_type(map).map(list),
            (lookup::NAME, [map, _]) => of_entry(map, VALUE),
            ("flatten", [lists]) => {
                self.derive_item_type(lists).filter(|item| matches!(item, LogicalType::List(_)))
            }
            ("array_transform", [_, item]) | ("array_repeat", [item, _]) => {
                self.derive_type(item).map(list)
            }
            (NUMBERED, [items]) => {
                self.with_field_names(call, [self.derive_item_type(items)].into_iter()).map(list)
            }
            (CAUGHT | NAMED, [.., lambda]) => self.derive_type(lambda),
            (JSON_EACH | JSON_TREE, _) => {
                LogicalType::new_struct(JSON_COLUMNS.map(|name| (name, Some(LogicalType::Json))))
                    .map(list)
            }
            (JSON_MATCHES | "json_get_array", _) => Some(list(LogicalType::Json)),
            ("list_reduce", [items, rest @ ..]) => self.unify_with_items(items, rest),
            ("array_resize", [items, _, fill @ ..]) => self.unify_with_items(items, fill).map(list),
            ("array_append", [items, item])
            | ("array_prepend", [item, items])
            | ("array_replace" | "array_replace_all" | "array_replace_n", [items, _, item, ..]) => {
                self.unify_with_items(items, std::slice::from_ref(item)).map(list)
            }
            _ => None,
        }
    }

    fn derive_item_type(&self, list: &Expr) -> Option<LogicalType> {
        self.derive_type(list)?.into_item()
    }

    /// The fields of a struct, or of the structs in a list.
    fn fields(&self, value: &Expr) -> Option<Fields> {
        match &value.get_type(self.schema).ok()? {
            DataType::Struct(fields) => Some(fields.clone()),
            DataType::List(item) if let DataType::Struct(fields) = item.data_type() => {
                Some(fields.clone())
            }
            _ => None,
        }
    }

    /// The types that `row` gives to the fields of a value, in their order.
    fn field_types(&self, value: &Expr, row: &LogicalType) -> Option<Vec<Option<LogicalType>>> {
        Some(self.fields(value)?.iter().map(|field| row.field(field.name()).cloned()).collect())
    }

    /// The struct that has these types for the fields that a call returns.
    fn with_field_names(
        &self,
        call: &Expr,
        types: impl Iterator<Item = Option<LogicalType>>,
    ) -> Option<LogicalType> {
        let types = Some(Vec::from_iter(types)).filter(|all| all.iter().any(Option::is_some))?;
        LogicalType::new_struct(self.fields(call)?.iter().map(|field| field.name()).zip(types))
    }

    /// Each field comes from the last struct that has it.
    fn merge_structs(&self, call: &Expr, rows: &[Expr]) -> Option<LogicalType> {
        let mut given = Vec::new();
        for row in rows {
            let given_type = self.derive_type(row);
            for field in &self.fields(row)? {
                given.push((
                    field.name().clone(),
                    given_type
                        .as_ref()
                        .and_then(|given_type| given_type.field(field.name()).cloned()),
                ));
            }
        }
        let last = |name: &str| {
            given.iter().rfind(|(given_type, _)| given_type.eq_ignore_ascii_case(name))?.1.clone()
        };
        LogicalType::new_struct(
            self.fields(call)?.iter().map(|field| (field.name(), last(field.name()))),
        )
    }

    /// The common type of the items of a list and some other values.
    fn unify_with_items(&self, list: &Expr, values: &[Expr]) -> Option<LogicalType> {
        let item = self.derive_item_type(list)?;
        if item == LogicalType::Json && values.iter().any(|value| string_literal(value).is_some()) {
            return None;
        }
        self.unify([&item.annotate(Expr::default())].into_iter().chain(values))
    }

    fn unify<'e>(&self, values: impl Iterator<Item = &'e Expr> + Clone) -> Option<LogicalType> {
        unify(values, self.schema, &|value| self.derive_type(value))
    }
}

/// The logical type of some values. A literal takes it from the others, if it is valid for it.
pub(crate) fn unify<'e>(
    values: impl Iterator<Item = &'e Expr> + Clone,
    schema: &DFSchema,
    type_of: &dyn Fn(&Expr) -> Option<LogicalType>,
) -> Option<LogicalType> {
    let is_typed = |value: &&Expr| !is_null_literal(value) && string_literal(value).is_none();
    // Any other value has the common Arrow type, so its strings are plain ones.
    let may_have_untyped_nulls = |value: &Expr| match value {
        Expr::ScalarFunction(call) => has_property(call.name(), Property::Constructor),
        other => implicit::is_cast(other),
    };
    let (mut written, mut types) = (Vec::new(), Vec::new());
    for value in values.clone().filter(is_typed) {
        let logical_type = type_of(value);
        if logical_type.is_none() && !may_have_untyped_nulls(value) {
            return None;
        }
        written.push(implicit::as_written(value));
        types.push(logical_type);
    }
    let data_type = |position: usize| written[position].get_type(schema).ok();
    let common = LogicalType::common_ignoring_nulls(&types, data_type)?;
    let is_valid = |text: &str| match &common {
        LogicalType::Json => serde_json::from_str::<serde_json::Value>(text).is_ok(),
        LogicalType::Uuid => uuid::Uuid::try_parse(text).is_ok_and(|uuid| uuid.to_string() == text),
        LogicalType::Enum(labels) => labels.iter().any(|label| label == text),
        _ => false,
    };
    values.filter_map(string_literal).all(is_valid).then_some(common)
}
