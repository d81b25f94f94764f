//! Path functions. They work on the string alone, and give the same result on every system.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListBuilder, StringViewArray, StringViewBuilder,
};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::{ScalarUDF, Signature, Volatility};
use swath_common::error::{Error, ErrorCode};

use super::TEXT;
use crate::array_function::{overloaded_udf, udf_with_signature};
use crate::errors::quote_value;

type Separators = &'static [char];

const BOTH_SLASHES: Separators = &['/', '\\'];

/// The path functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    let forms = || vec![vec![TEXT], vec![TEXT, TEXT]];
    let with_flag = vec![vec![TEXT, DataType::Boolean], vec![TEXT, DataType::Boolean, TEXT]];
    let any_strings = Signature::variadic(vec![TEXT], Volatility::Immutable);
    vec![
        overloaded_udf("parse_path", forms(), DataType::new_list(TEXT, true), parse_path),
        overloaded_udf("parse_dirname", forms(), TEXT, |arrays| {
            select_part(arrays, |path, separators, _| match path.find(separators) {
                Some(0) => &path[..1],
                first => &path[..first.unwrap_or(0)],
            })
        }),
        overloaded_udf("parse_dirpath", forms(), TEXT, |arrays| {
            select_part(arrays, |path, separators, _| match path.rfind(separators) {
                Some(0) if path.len() == 1 => path,
                last => &path[..last.unwrap_or(0)],
            })
        }),
        overloaded_udf("parse_filename", [with_flag, forms()].concat(), TEXT, parse_filename),
        udf_with_signature("path_join", any_strings, TEXT, path_join),
    ]
}

/// The separators of a row, which the last argument names if it is a string and not the path.
fn separators_at(arrays: &[ArrayRef], row: usize) -> Result<Separators, Error> {
    let names = arrays[1..].last().and_then(|names| names.as_string_view_opt());
    match names.filter(|names| names.is_valid(row)).map(|names| names.value(row)) {
        None | Some("both_slash") => Ok(BOTH_SLASHES),
        Some("forward_slash" | "system") => Ok(&['/']),
        Some("backslash") => Ok(&['\\']),
        Some(other) => Err(Error::data(format!("invalid path separator {}", quote_value(other)))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use 'both_slash', 'forward_slash' or 'backslash'")),
    }
}

/// Maps each path to a part of it; `select` also gets the separators and the row.
fn select_part(
    arrays: &[ArrayRef],
    select: impl Fn(&str, Separators, usize) -> &str,
) -> Result<ArrayRef> {
    let paths = as_string_view_array(&arrays[0])?.iter().enumerate();
    let parts = paths.map(|(row, path)| {
        separators_at(arrays, row).map(|separators| Some(select(path?, separators, row)))
    });
    Ok(Arc::new(parts.collect::<Result<StringViewArray, Error>>()?))
}

fn parse_filename(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let flags = arrays.get(1).and_then(|flags| flags.as_boolean_opt());
    select_part(arrays, |path, separators, row| {
        let name = path.rsplit(separators).next().unwrap_or(path);
        let trims_extension = flags.is_some_and(|flags| flags.is_valid(row) && flags.value(row));
        name.rsplit_once('.').filter(|_| trims_extension).map_or(name, |(stem, _)| stem)
    })
}

fn parse_path(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    for (row, path) in as_string_view_array(&arrays[0])?.iter().enumerate() {
        if let Some(path) = path {
            let separators = separators_at(arrays, row)?;
            let root = path.starts_with(separators).then(|| &path[..1]);
            let names = path.split(separators).filter(|name| !name.is_empty());
            lists.values().extend(root.into_iter().chain(names).map(Some));
        }
        lists.append(path.is_some());
    }
    Ok(Arc::new(lists.finish()))
}

fn path_join(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let columns = arrays.iter().map(|array| as_string_view_array(array));
    let columns: Vec<_> = columns.collect::<Result<_>>()?;
    let paths = (0..arrays.first().map_or(0, |first| first.len())).map(|row| {
        let parts = columns.iter().map(|column| column.is_valid(row).then(|| column.value(row)));
        parts.collect::<Option<Vec<_>>>().map(|parts| join(&parts)).transpose()
    });
    Ok(Arc::new(paths.collect::<Result<StringViewArray, Error>>()?))
}

/// Joins and normalizes paths. An absolute path may only follow a directory that contains it.
fn join(parts: &[&str]) -> Result<String, Error> {
    let mut joined = NormalPath::default();
    for (position, part) in parts.iter().enumerate() {
        let (root, relative) = split_root(part);
        if root.is_empty() {
            joined.push(relative);
            continue;
        }
        let mut absolute = NormalPath { root, names: Vec::new() };
        absolute.push(relative);
        let is_inside = absolute.root == joined.root && absolute.names.starts_with(&joined.names);
        if position > 0 && !is_inside {
            let (part, joined) = (quote_value(part), quote_value(&joined.format(false)));
            return Err(Error::data(format!("cannot join the absolute path {part} to {joined}"))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint("to remove leading slashes: ltrim(x, '/')"));
        }
        joined = absolute;
    }
    Ok(joined.format(parts.last().is_some_and(|last| last.ends_with(BOTH_SLASHES))))
}

/// Splits off `/` or `scheme://authority/`. The root of a relative path is empty.
fn split_root(path: &str) -> (String, &str) {
    match path.split_once("://").filter(|(scheme, _)| !scheme.contains(BOTH_SLASHES)) {
        Some((scheme, rest)) => {
            let (authority, relative) = rest.split_once('/').unwrap_or((rest, ""));
            (format!("{}://{authority}/", scheme.to_lowercase()), relative)
        }
        None if path.starts_with(BOTH_SLASHES) => ("/".to_string(), path),
        None => (String::new(), path),
    }
}

/// A path without `.`, and with `..` only at the start of a relative path.
#[derive(Default)]
struct NormalPath<'a> {
    root: String,
    names: Vec<&'a str>,
}

impl<'a> NormalPath<'a> {
    fn push(&mut self, relative: &'a str) {
        for name in relative.split(BOTH_SLASHES) {
            match name {
                "" | "." => {}
                ".." if self.names.last().is_some_and(|last| *last != "..") => {
                    self.names.pop();
                }
                ".." if !self.root.is_empty() => {}
                name => self.names.push(name),
            }
        }
    }

    fn format(&self, has_trailing_slash: bool) -> String {
        if self.root.is_empty() && self.names.is_empty() {
            return ".".to_string();
        }
        let end = if has_trailing_slash && !self.names.is_empty() { "/" } else { "" };
        format!("{}{}{end}", self.root, self.names.join("/"))
    }
}
