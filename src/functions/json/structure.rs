//! JSON structures: documents such as `{"id": "BIGINT", "tags": ["VARCHAR"]}` that describe a type.
//! `json_structure` infers one, and `from_json` converts to the [`Shape`] that one describes.

use std::borrow::Cow;
use std::collections::HashMap;

use swath_common::error::{Error, ErrorCode, Result};

use super::value::{Json, excerpt, too_deep};
use crate::errors::quote_value;

/// The planner and Arrow recurse over types, so these must be much shallower than documents.
/// Limit (Functions): Nesting depth of the structure in `from_json`
const TYPE_DEPTH_MAX: usize = 32;

/// The structure of a value.
pub(super) fn structure_of<'j>(json: &'j Json<'_>) -> Json<'j> {
    common_structure(&[json])
}

/// The structure that fits all values. It is `"JSON"` if they have none in common.
fn common_structure<'j, 'a>(values: &[&'j Json<'a>]) -> Json<'j> {
    let named = |name: &'static str| Json::String(Cow::Borrowed(name));
    let children = || values.iter().flat_map(|value| Json::children(value));
    let types = values.iter().filter(|value| !value.is_null()).map(|value| value.type_name());
    match types.reduce(common_type).unwrap_or("NULL") {
        "ARRAY" => {
            let items: Vec<_> = children().map(|(_, item)| item).collect();
            Json::Array(vec![common_structure(&items)])
        }
        "OBJECT" if children().next().is_none() => named("JSON"),
        "OBJECT" => {
            let mut positions = HashMap::new();
            let mut fields: Vec<(&str, Vec<&Json<'a>>)> = Vec::new();
            for (key, value) in children() {
                let position = *positions.entry(key).or_insert(fields.len());
                if position == fields.len() {
                    fields.push((key.unwrap_or_default(), Vec::new()));
                }
                fields[position].1.push(value);
            }
            let mut members = Vec::with_capacity(fields.len());
            for (key, values) in fields {
                members.push((Cow::Borrowed(key), common_structure(&values)));
            }
            Json::Object(members)
        }
        name => named(name),
    }
}

fn common_type(left: &'static str, right: &'static str) -> &'static str {
    let is_number = |name: &str| matches!(name, "UBIGINT" | "BIGINT" | "HUGEINT" | "DOUBLE");
    match (left, right) {
        _ if left == right => left,
        _ if !is_number(left) || !is_number(right) => "JSON",
        ("DOUBLE", _) | (_, "DOUBLE") => "DOUBLE",
        _ => "HUGEINT",
    }
}

/// The type that a structure describes.
#[derive(Debug)]
pub(super) enum Shape {
    Null,
    /// Any value, as JSON text.
    Json,
    /// A scalar type, by its position in the list of names that [`Shape::parse`] returns.
    Scalar(usize),
    List(Box<Shape>),
    Struct(Vec<(String, Shape)>),
    Map(Box<Shape>, Box<Shape>),
}

/// The distinct names of the scalar types in a structure, which only the planner can resolve.
pub fn scalar_type_names(structure: &str) -> Result<Vec<String>> {
    Ok(Shape::parse(structure)?.1)
}

impl Shape {
    /// Parses a structure, and also returns the distinct names of its scalar types.
    pub(super) fn parse(structure: &str) -> Result<(Shape, Vec<String>)> {
        let structure = blank_trailing_commas(structure);
        let json = Json::parse(&structure).map_err(|error| error.hint(EXAMPLE))?;
        let mut parser = ShapeParser { names: Vec::new() };
        Ok((parser.parse_json(&json, 0)?, parser.names))
    }
}

/// Replaces each comma before a closing bracket by a space, which keeps the positions in errors.
pub fn blank_trailing_commas(structure: &str) -> String {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let blanked = structure.char_indices().map(|(at, character)| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        let is_trailing = character == ','
            && !is_quoted
            && structure[at + 1..].trim_start().starts_with(['}', ']']);
        if is_trailing { ' ' } else { character }
    });
    blanked.collect()
}

const EXAMPLE: &str = r#"a structure looks like '{"id": "BIGINT", "tags": ["VARCHAR"]}'"#;

fn invalid(part: &str, problem: &str) -> Error {
    Error::sql(format!("invalid JSON structure {}: {problem}", quote_value(&excerpt(part))))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint(EXAMPLE)
}

struct ShapeParser {
    names: Vec<String>,
}

impl ShapeParser {
    fn parse_json(&mut self, json: &Json<'_>, depth: usize) -> Result<Shape> {
        check_depth(depth)?;
        match json {
            Json::String(name) => self.parse_name(name, depth),
            Json::Array(items) if items.len() == 1 => {
                Ok(Shape::List(Box::new(self.parse_json(&items[0], depth + 1)?)))
            }
            Json::Object(members) if !members.is_empty() => {
                let fields = members
                    .iter()
                    .map(|(key, value)| Ok((key.to_string(), self.parse_json(value, depth + 1)?)));
                struct_shape(fields.collect::<Result<_>>()?)
            }
            _ => Err(invalid(
                &json.to_string(),
                "expected a type name, an array with one element or an object with keys",
            )),
        }
    }

    /// Nested type names are taken apart here, because the planner would turn the JSON in them
    /// into VARCHAR.
    fn parse_name(&mut self, name: &str, depth: usize) -> Result<Shape> {
        check_depth(depth)?;
        let name = name.trim();
        if let Some(item) = name.strip_suffix("[]") {
            return Ok(Shape::List(Box::new(self.parse_name(item, depth + 1)?)));
        }
        let call = name.strip_suffix(')').and_then(|name| name.split_once('('));
        let (kind, parts) = call.map_or((name, Vec::new()), |(kind, rest)| (kind, split(rest)));
        match (kind.trim().to_uppercase().as_str(), &parts[..]) {
            ("NULL", []) => Ok(Shape::Null),
            ("JSON", []) => Ok(Shape::Json),
            ("MAP", [key, value]) => match self.parse_name(key, depth + 1)? {
                key @ Shape::Scalar(_) => {
                    Ok(Shape::Map(Box::new(key), Box::new(self.parse_name(value, depth + 1)?)))
                }
                _ => Err(invalid(name, "the keys of a map must have a scalar type")),
            },
            ("STRUCT", [_, ..]) => {
                let fields = parts.iter().map(|part| {
                    let field = match part.strip_prefix('"') {
                        Some(quoted) => quoted.split_once('"'),
                        None => part.split_once(char::is_whitespace),
                    };
                    let (key, name) =
                        field.ok_or_else(|| invalid(part, "expected a name and a type"))?;
                    Ok((key.to_string(), self.parse_name(name, depth + 1)?))
                });
                struct_shape(fields.collect::<Result<_>>()?)
            }
            _ => {
                let known = self.names.iter().position(|known| known == name);
                Ok(Shape::Scalar(known.unwrap_or_else(|| {
                    self.names.push(name.to_string());
                    self.names.len() - 1
                })))
            }
        }
    }
}

fn check_depth(depth: usize) -> Result<()> {
    match depth > TYPE_DEPTH_MAX {
        true => Err(too_deep("the JSON structure", TYPE_DEPTH_MAX)),
        false => Ok(()),
    }
}

fn struct_shape(fields: Vec<(String, Shape)>) -> Result<Shape> {
    let mut keys: Vec<&str> = fields.iter().map(|(key, _)| key.as_str()).collect();
    keys.sort_unstable();
    match keys.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(invalid(pair[0], "the key is repeated")),
        None => Ok(Shape::Struct(fields)),
    }
}

/// Splits at the commas outside parentheses and quotes.
fn split(text: &str) -> Vec<&str> {
    let (mut depth, mut is_quoted) = (0, false);
    let parts = text.split(|character: char| {
        is_quoted ^= character == '"';
        if !is_quoted {
            depth += i64::from(character == '(') - i64::from(character == ')');
        }
        character == ',' && depth == 0 && !is_quoted
    });
    parts.map(str::trim).collect()
}
