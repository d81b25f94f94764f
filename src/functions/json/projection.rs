//! Projected parsing for `from_json`: one pass validates a document and appends the members that a
//! structure names to columns. No tree is built for structs and lists.

use super::scan::{self, LEVELS_MAX};
use super::structure::Shape;
use super::value::Json;

/// The values at one node of a structure.
pub(super) enum Column<'a> {
    Leaf { shape: &'a Shape, values: Vec<Json<'a>> },
    Struct { fields: &'a [(String, Shape)], columns: Vec<Column<'a>>, validity: Vec<bool> },
    List { items: Box<Column<'a>>, lengths: Vec<usize>, validity: Vec<bool> },
}

/// `None` leaves the documents to [`Json::parse`].
pub(super) fn parse<'a>(
    strings: impl Iterator<Item = Option<&'a str>>,
    shape: &'a Shape,
) -> Option<Column<'a>> {
    let mut column = Column::new(shape, strings.size_hint().0);
    for text in strings {
        let text = text.unwrap_or("null");
        let end = column.read(text, scan::skip_spaces(text.as_bytes(), 0), LEVELS_MAX)?;
        if scan::skip_spaces(text.as_bytes(), end) != text.len() {
            return None;
        }
    }
    Some(column)
}

impl<'a> Column<'a> {
    fn new(shape: &'a Shape, capacity: usize) -> Self {
        match shape {
            Shape::Struct(fields) => Column::Struct {
                fields,
                columns: fields.iter().map(|(_, shape)| Column::new(shape, capacity)).collect(),
                validity: Vec::with_capacity(capacity),
            },
            Shape::List(item) => Column::List {
                items: Box::new(Column::new(item, capacity)),
                lengths: Vec::with_capacity(capacity),
                validity: Vec::with_capacity(capacity),
            },
            _ => Column::Leaf { shape, values: Vec::with_capacity(capacity) },
        }
    }

    fn row_count(&self) -> usize {
        match self {
            Column::Leaf { values, .. } => values.len(),
            Column::Struct { validity, .. } | Column::List { validity, .. } => validity.len(),
        }
    }

    fn push_null(&mut self) {
        match self {
            Column::Leaf { values, .. } => values.push(Json::Null),
            Column::Struct { columns, validity, .. } => {
                columns.iter_mut().for_each(Column::push_null);
                validity.push(false);
            }
            Column::List { lengths, validity, .. } => {
                lengths.push(0);
                validity.push(false);
            }
        }
    }

    /// Appends a value and returns its end.
    #[inline(always)]
    fn read(&mut self, text: &'a str, at: usize, levels: usize) -> Option<usize> {
        let bytes = text.as_bytes();
        let first = *bytes.get(at)?;
        match self {
            Column::Leaf { values, .. } if first == b'"' => {
                let (contents, end) = scan::read_string(text, at)?;
                values.push(Json::String(contents));
                Some(end)
            }
            Column::Leaf { values, .. } => {
                let end = scan::skip_value(bytes, at, levels)?;
                values.push(match first {
                    b'[' | b'{' => Json::parse_valid(text.get(at..end)?).ok()?,
                    b'n' => Json::Null,
                    b't' | b'f' => Json::Bool(first == b't'),
                    _ => Json::Number(text.get(at..end)?),
                });
                Some(end)
            }
            Column::Struct { fields, columns, validity } => {
                let row = validity.len();
                let end = match first {
                    b'{' => read_object(text, at, fields, columns, row, levels.checked_sub(1)?),
                    _ => scan::skip_value(bytes, at, levels),
                };
                columns.iter_mut().filter(|it| it.row_count() == row).for_each(Column::push_null);
                validity.push(first != b'n');
                end
            }
            Column::List { items, lengths, validity } => {
                let start = items.row_count();
                let end = match first {
                    b'[' => read_array(text, at, items, levels.checked_sub(1)?),
                    _ => scan::skip_value(bytes, at, levels),
                };
                lengths.push(items.row_count() - start);
                validity.push(first == b'[');
                end
            }
        }
    }
}

fn read_array<'a>(
    text: &'a str,
    at: usize,
    items: &mut Column<'a>,
    levels: usize,
) -> Option<usize> {
    scan::visit_elements(text.as_bytes(), at, |_, start| items.read(text, start, levels))
}

/// Appends the first value of each key to its column, which has `row` values before.
fn read_object<'a>(
    text: &'a str,
    at: usize,
    fields: &[(String, Shape)],
    columns: &mut [Column<'a>],
    row: usize,
    levels: usize,
) -> Option<usize> {
    let bytes = text.as_bytes();
    scan::visit_members(text, at, |key, start| {
        // Keys are too short for a call of `memcmp` to pay off.
        let found = fields.iter().position(|(name, _)| {
            name.len() == key.len() && name.bytes().zip(key.bytes()).all(|(a, b)| a == b)
        });
        match found {
            Some(idx) if columns[idx].row_count() == row => columns[idx].read(text, start, levels),
            _ => scan::skip_value(bytes, start, levels),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_exactly_the_valid_documents() {
        let (shape, _) = Shape::parse(r#"{"b":{"c":["JSON"]},"d":"JSON"}"#).expect("a structure");
        for text in &scan::sample_documents() {
            let is_valid = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
                && Json::parse_valid(text).is_ok();
            let column = parse(std::iter::once(Some(text.as_str())), &shape);
            assert_eq!(column.is_some(), is_valid, "{text}");
            assert_eq!(scan::accepts(text), is_valid, "{text}");
        }
    }
}
