//! The calls that move values into and out of structs and maps.
//!
//! A list stands for its items here, and a map for a list of structs of a key and a value.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::Lambda;
use swath_common::nested_types::{element_of, fields_of};
use swath_functions::list::higher_order::{CAUGHT, NAMED, NUMBERED};
use swath_functions::struct_map::lookup;

use super::call_parts;

/// The positions of the fields that lead to a part of a value, the outermost first.
pub(super) type Path = Vec<usize>;

const KEY: usize = 0;
const VALUE: usize = 1;

/// What a call does with the fields of nested values.
pub enum Nesting<'a> {
    /// These operands become the first fields of its result.
    Builds(Vec<&'a Expr>),
    /// It looks up some names or keys, each in the result of the previous one.
    LooksUp(&'a Expr, &'a [Expr]),
    /// It returns the part of its operand at a path, which may be empty.
    Returns(&'a Expr, &'static [usize]),
    /// Its result has the fields of these structs.
    Combines(&'a [Expr]),
    /// It returns the results of a lambda for these operands, or for the items of a list.
    Applies(&'a [Expr], &'a Lambda),
}

impl<'a> Nesting<'a> {
    /// `None` for any other expression.
    pub fn from_call(expr: &'a Expr) -> Option<Self> {
        Some(match call_parts(expr)? {
            ("named_struct", args) => Nesting::Builds(args.iter().skip(1).step_by(2).collect()),
            ("struct" | "map" | "arrays_zip" | NUMBERED, args)
            | ("histogram" | "array_histogram" | "list_histogram", args @ [_]) => {
                Nesting::Builds(args.iter().collect())
            }
            ("get_field" | lookup::NAME, [value, names @ ..]) => Nesting::LooksUp(value, names),
            ("map_keys", [map]) => Nesting::Returns(map, &[KEY]),
            ("map_values", [map]) => Nesting::Returns(map, &[VALUE]),
            ("map_entries" | "map_from_entries" | "struct_values", [value]) => {
                Nesting::Returns(value, &[])
            }
            ("struct_insert" | "struct_update" | "struct_concat", args) => Nesting::Combines(args),
            ("array_transform" | CAUGHT | NAMED, [operands @ .., Expr::Lambda(lambda)]) => {
                Nesting::Applies(operands, lambda)
            }
            _ => return None,
        })
    }

    /// The parts of its operands that `call` returns at a path.
    pub(super) fn follow(
        self,
        call: &Expr,
        path: &[usize],
        type_of: &dyn Fn(&Expr) -> Option<DataType>,
    ) -> Option<Vec<(&'a Expr, Path)>> {
        let whole = |operand: &'a Expr| (operand, Path::new());
        Some(match (self, path) {
            (Nesting::Builds(fields), []) => fields.into_iter().map(whole).collect(),
            (Nesting::Builds(fields), [at, rest @ ..]) => vec![(*fields.get(*at)?, rest.to_vec())],
            (Nesting::Returns(value, start), _) => vec![(value, [start, path].concat())],
            (Nesting::Applies(_, lambda), _) => vec![(lambda.body.as_ref(), path.to_vec())],
            (Nesting::LooksUp(value, names), _) => {
                let (mut parent, mut start) = (type_of(value)?, Path::new());
                for name in names {
                    let at = match parent {
                        DataType::Map(..) => VALUE,
                        _ => find_name(fields_of(&parent), name.as_literal()?.try_as_str()??)?,
                    };
                    parent = fields_of(&parent).get(at)?.data_type().clone();
                    start.push(at);
                }
                vec![(value, [&start[..], path].concat())]
            }
            (Nesting::Combines(structs), []) => structs.iter().map(whole).collect(),
            (Nesting::Combines(structs), [at, rest @ ..]) => {
                let (result, mut given) = (type_of(call)?, Vec::new());
                for value in structs {
                    let fields = fields_of(&type_of(value)?).to_vec();
                    given.extend(fields.into_iter().enumerate().map(|(idx, it)| (value, idx, it)));
                }
                // A field may have replaced an earlier one of its name.
                let name = fields_of(&result).get(*at)?.name();
                let (value, idx, _) = match given.len() == fields_of(&result).len() {
                    true => &given[*at],
                    false => given.iter().rfind(|(_, _, field)| field.name() == name)?,
                };
                vec![(*value, [&[*idx][..], rest].concat())]
            }
        })
    }
}

fn without_lists(data_type: &DataType) -> &DataType {
    element_of(data_type).map_or(data_type, without_lists)
}

fn find_name(fields: &[FieldRef], name: &str) -> Option<usize> {
    let exact = fields.iter().position(|field| field.name() == name);
    exact.or_else(|| fields.iter().position(|field| field.name().eq_ignore_ascii_case(name)))
}

/// The field that a cast turns into the field `at` of `target`. Without common names, positions
/// decide.
fn find_cast_field(given: &[FieldRef], target: &[FieldRef], at: usize) -> Option<usize> {
    let is_new = |field: &FieldRef| find_name(given, field.name()).is_none();
    find_name(given, target.get(at)?.name())
        .or_else(|| (at < given.len() && target.iter().all(is_new)).then_some(at))
}

/// The part of a value that a cast puts at a path.
pub(super) fn path_before_cast(path: &[usize], given: &DataType, to: &DataType) -> Option<Path> {
    let (given, to) = (without_lists(given), without_lists(to));
    let Some((at, rest)) = path.split_first() else {
        return (given.is_string() || !to.is_string()).then(Path::new);
    };
    let (given, to) = (fields_of(given), fields_of(to));
    let found = find_cast_field(given, to, *at)?;
    let mut before = path_before_cast(rest, given[found].data_type(), to[*at].data_type())?;
    before.insert(0, found);
    Some(before)
}

/// The type `own`, with VARCHAR in each place where `text` has strings.
pub fn with_strings_of(own: &DataType, text: &DataType) -> DataType {
    let text = without_lists(text);
    let change = |field: &FieldRef, text: &DataType| {
        Arc::new(field.as_ref().clone().with_data_type(with_strings_of(field.data_type(), text)))
    };
    match (own, element_of(own)) {
        (_, Some(item)) => DataType::new_list(with_strings_of(item, text), true),
        (DataType::Map(entry, is_sorted), _) => DataType::Map(change(entry, text), *is_sorted),
        (DataType::Struct(fields), _) => {
            let given = fields_of(text);
            let changed = fields.iter().enumerate().map(|(at, field)| {
                let found = find_cast_field(given, fields, at);
                change(field, found.map_or(field, |idx| &given[idx]).data_type())
            });
            DataType::Struct(changed.collect())
        }
        _ if text.is_string() => DataType::Utf8View,
        _ => own.clone(),
    }
}
