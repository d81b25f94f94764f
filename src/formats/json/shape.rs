//! The shape of JSON values: the kinds, keys and scalar types that occur at one path.
//!
//! Invariant: merging shapes gives the type that observing all their values together gives, so the
//! result does not depend on how rows are split into files or byte ranges. A `null`, `[]` or `{}`
//! therefore says nothing about the type of what it could contain.

use std::borrow::Cow;
use std::collections::HashMap;

use datafusion::arrow::datatypes::{DataType, Field};
use serde::{Deserialize, Serialize};
use swath_common::logical_type::LogicalType;
use swath_common::values::parse::DateOrder;

use crate::text::type_inference::{Evidence, StringOrder};

/// Nested objects with more distinct keys are maps, such as from identifiers to values.
pub(super) const FIELDS_MAX: usize = 2000;

/// What the values at one path have in common.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Shape {
    /// The types that the scalar values allow.
    pub(super) evidence: Evidence,
    pub(super) has_strings: bool,
    /// The shape of the items, if there are arrays.
    pub(super) item: Option<Box<Shape>>,
    /// The keys in order of first appearance, if there are objects.
    pub(super) members: Option<Vec<Member>>,
    /// The values have too many keys or levels for a type, and are read as JSON strings.
    pub(super) is_opaque: bool,
}

/// One key of the objects at a path.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Member {
    pub(super) name: String,
    pub shape: Shape,
    /// Some object also has a key that differs from this one only by case.
    pub has_case_twin: bool,
}

/// How the values of a shape are read.
enum Form<'a> {
    Scalar,
    List(&'a Shape),
    Struct(&'a [Member]),
    Json,
}

type NamedShape<'a> = (&'a str, Cow<'a, Shape>);

impl Shape {
    /// The shape of scalar values that another format found.
    pub fn scalar(evidence: Evidence) -> Self {
        Shape { evidence, has_strings: true, ..Shape::default() }
    }

    /// Whether some value is an object or an array.
    pub fn is_nested(&self) -> bool {
        self.item.is_some() || self.members.is_some() || self.is_opaque
    }

    /// The evidence of a column of this shape. Schema merging takes the type of a nested column
    /// from its shape instead.
    pub fn column_evidence(&self) -> Evidence {
        let mut evidence = self.evidence.clone();
        if self.is_nested() {
            evidence.force_text();
        }
        evidence
    }

    /// Adds the values of another shape.
    pub fn merge(&mut self, other: &Shape) {
        self.evidence.merge(&other.evidence);
        self.has_strings |= other.has_strings;
        self.is_opaque |= other.is_opaque;
        if let Some(item) = &other.item {
            self.item.get_or_insert_default().merge(item);
        }
        if let Some(others) = &other.members {
            let members = self.members.get_or_insert_default();
            merge_members(members, others);
            self.is_opaque |= members.len() > FIELDS_MAX;
        }
        if self.is_opaque {
            (self.item, self.members) = (None, None);
        }
    }

    /// Whether a column of this shape is read in the same way if it also has the other values.
    pub(super) fn covers(&self, other: &Shape) -> bool {
        let mut merged = self.clone();
        merged.merge(other);
        self.is_read_like(&merged, self.is_nested())
    }

    /// Compares the shape with one that it was merged into.
    fn is_read_like(&self, merged: &Shape, is_in_nested_column: bool) -> bool {
        let has_same_items = match (&self.item, &merged.item) {
            (Some(item), Some(merged)) => item.is_read_like(merged, true),
            (item, merged) => item.is_none() && merged.is_none(),
        };
        let has_same_members = match (&self.members, &merged.members) {
            (Some(members), Some(merged)) => {
                members.len() == merged.len()
                    && members.iter().zip(merged).all(|(member, merged)| {
                        member.has_case_twin == merged.has_case_twin
                            && member.shape.is_read_like(&merged.shape, true)
                    })
            }
            (members, merged) => members.is_none() && merged.is_none(),
        };
        has_same_items
            && has_same_members
            && (self.is_opaque, self.has_strings) == (merged.is_opaque, merged.has_strings)
            && (!self.has_strings || self.evidence.string_order() == merged.evidence.string_order())
            // Nested strings are VARCHAR whatever they spell.
            && (is_in_nested_column && self.has_strings
                || is_decided_alike(&self.evidence, &merged.evidence))
    }

    /// The type of a nested column, or of a part of one. Values that have no common type are
    /// JSON, which is stored as VARCHAR.
    pub fn data_type(&self) -> DataType {
        self.data_type_with(&DataType::Utf8View)
    }

    /// The same with another type for the parts that have no values.
    pub fn data_type_with(&self, unknown: &DataType) -> DataType {
        match self.form() {
            Form::Scalar if self.evidence.is_empty() && !self.has_strings => unknown.clone(),
            Form::Scalar => self.scalar_type(),
            Form::List(item) => DataType::new_list(item.data_type_with(unknown), true),
            Form::Struct(members) => {
                let fields = struct_fields(members).into_iter();
                let field = |(name, shape): NamedShape<'_>| {
                    Field::new(name, shape.data_type_with(unknown), true)
                };
                DataType::Struct(fields.map(field).collect())
            }
            Form::Json => DataType::Utf8View,
        }
    }

    /// Where [`Shape::data_type`] holds JSON.
    pub fn logical_type(&self) -> Option<LogicalType> {
        match self.form() {
            Form::Scalar => None,
            Form::List(item) => item.logical_type().map(LogicalType::into_list),
            Form::Struct(members) => {
                let fields = struct_fields(members).into_iter();
                LogicalType::new_struct(fields.map(|(name, shape)| (name, shape.logical_type())))
            }
            Form::Json => Some(LogicalType::Json),
        }
    }

    /// The parts of [`Shape::data_type`] whose strings are numbers or dates, each with the
    /// positions of the fields that lead to it.
    pub fn string_orders(&self) -> Vec<(Vec<usize>, StringOrder)> {
        match self.form() {
            Form::Scalar if self.scalar_type().is_string() => {
                Vec::from_iter(self.evidence.string_order().map(|order| (Vec::new(), order)))
            }
            Form::List(item) => item.string_orders(),
            Form::Struct(members) => {
                let mut all = Vec::new();
                for (position, (_, shape)) in struct_fields(members).iter().enumerate() {
                    for (mut path, order) in shape.string_orders() {
                        path.insert(0, position);
                        all.push((path, order));
                    }
                }
                all
            }
            Form::Scalar | Form::Json => Vec::new(),
        }
    }

    fn form(&self) -> Form<'_> {
        let has_scalars = !self.evidence.is_empty();
        match (&self.item, &self.members) {
            _ if self.is_opaque => Form::Json,
            (None, None) => Form::Scalar,
            (Some(item), None) if !has_scalars => Form::List(item),
            (None, Some(members)) if !has_scalars && !members.is_empty() => Form::Struct(members),
            _ => Form::Json,
        }
    }

    /// A nested type cannot record the notation of its fields, so nested strings are converted
    /// only if they match a format that the user gave.
    fn scalar_type(&self) -> DataType {
        let decision = self.evidence.decide();
        if self.has_strings && decision.order != DateOrder::Given {
            return DataType::Utf8View;
        }
        decision.data_type
    }
}

/// Whether schema merging draws the same conclusions from both, also together with other files.
fn is_decided_alike(one: &Evidence, other: &Evidence) -> bool {
    let conclusions = |evidence: &Evidence| {
        // Next to the fractions of another file, the size of integers decides the type.
        let mut with_fraction = evidence.clone();
        with_fraction.observe_number("0.5");
        (
            [evidence.decide(), with_fraction.decide()],
            evidence.decide_for_majority(),
            evidence.words_among_others().to_vec(),
            evidence.is_empty(),
            evidence.has_only_quoted_numbers(),
        )
    };
    // Which date orders remain possible matters to other files, and a decision does not show it.
    !one.decide().ambiguous_order && conclusions(one) == conclusions(other)
}

/// Adds the keys of other objects, matched by their exact spelling.
pub(super) fn merge_members(members: &mut Vec<Member>, others: &[Member]) {
    let positions: HashMap<&str, usize> =
        members.iter().enumerate().map(|(idx, member)| (member.name.as_str(), idx)).collect();
    let found: Vec<_> =
        others.iter().map(|other| positions.get(other.name.as_str()).copied()).collect();
    for (other, position) in others.iter().zip(found) {
        match position {
            Some(idx) => {
                members[idx].shape.merge(&other.shape);
                members[idx].has_case_twin |= other.has_case_twin;
            }
            None => members.push(other.clone()),
        }
    }
}

/// Keys that differ only by case are one field, as columns are, unless an object has two of them.
fn struct_fields(members: &[Member]) -> Vec<NamedShape<'_>> {
    let mut spellings: HashMap<String, Vec<&Member>> = HashMap::new();
    for member in members {
        spellings.entry(member.name.to_lowercase()).or_default().push(member);
    }
    let fields = members.iter().filter_map(|member| {
        let all = &spellings[&member.name.to_lowercase()];
        let shape = if all.len() == 1 || all.iter().any(|other| other.has_case_twin) {
            Cow::Borrowed(&member.shape)
        } else if all[0].name == member.name {
            let mut shape = Shape::default();
            all.iter().for_each(|other| shape.merge(&other.shape));
            Cow::Owned(shape)
        } else {
            return None;
        };
        Some((member.name.as_str(), shape))
    });
    fields.collect()
}
