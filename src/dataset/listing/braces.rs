//! Brace expansion: `{a,b}` and `{1..9}` in a location, as in a shell.
//!
//! The number and total length of the expanded paths are limited, because they grow exponentially
//! with the number of braces.

use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::object_store;

/// Limit (Reading): Paths from a brace expansion
const BRACES_MAX: usize = 100_000;
/// Limit (Reading): Paths from a brace expansion after a wildcard
const WALKS_MAX: usize = 5000;
/// Limit (Reading): Total length of the paths from a brace expansion
const BRACES_LEN_MAX_BYTES: usize = 64 << 20;
/// Four times the maximum length of a path on Linux.
///
/// Limit (Reading): Length of a location
const LOCATION_LEN_MAX_BYTES: usize = 16 << 10;

/// Expands `{a,b}` and `{1..9}` (with leading zeros kept), also nested.
pub(super) fn expand_braces(text: &str) -> Result<Vec<String>> {
    let shown = object_store::shown(text);
    if text.len() > LOCATION_LEN_MAX_BYTES {
        let message = format!("the location is longer than {LOCATION_LEN_MAX_BYTES} bytes");
        return Err(Error::sql(message)
            .with_code(ErrorCode::LimitExceeded)
            .hint("to read many files, use a list: read_csv(['a.csv', 'b.csv'])"));
    }
    // The query of a web address belongs to the server, and often holds JSON.
    let path_len = text.find('?').filter(|_| object_store::is_web(text)).unwrap_or(text.len());
    let (text, query) = text.split_at(path_len);
    let mut done = Vec::new();
    let mut open = vec![text.to_string()];
    let mut made_bytes = 0;
    while let Some(text) = open.pop() {
        let Some((start, end, parts)) = first_brace(&text) else {
            done.push(text + query);
            continue;
        };
        made_bytes += parts.len() * (text.len() + query.len());
        // After a wildcard, each alternative is another walk through the same directories.
        let count_max = if text[..start].contains(['*', '?']) { WALKS_MAX } else { BRACES_MAX };
        if open.len() + done.len() + parts.len() > count_max || made_bytes > BRACES_LEN_MAX_BYTES {
            return Err(Error::sql(format!("the braces in {shown:?} expand to too many paths"))
                .with_code(ErrorCode::LimitExceeded)
                .hint("to match all existing paths, use a glob: 'data/*/*.csv'"));
        }
        for part in parts.into_iter().rev() {
            open.push(format!("{}{part}{}", &text[..start], &text[end..]));
        }
    }
    Ok(done)
}

/// The first brace that is a list or a range: its position and its alternatives.
fn first_brace(text: &str) -> Option<(usize, usize, Vec<String>)> {
    for (start, _) in text.match_indices('{') {
        let (mut depth, mut commas) = (0_usize, vec![start]);
        for (at, byte) in text.bytes().enumerate().skip(start) {
            match byte {
                b'{' => depth += 1,
                b',' if depth == 1 => commas.push(at),
                b'}' => {
                    depth -= 1;
                    if depth == 0 {
                        commas.push(at);
                        break;
                    }
                }
                _ => {}
            }
        }
        if depth != 0 {
            continue;
        }
        let end = *commas.last()? + 1;
        if commas.len() > 2 {
            let parts =
                commas.windows(2).map(|pair| text[pair[0] + 1..pair[1]].to_string()).collect();
            return Some((start, end, parts));
        }
        if let Some(parts) = range(&text[start + 1..end - 1]) {
            return Some((start, end, parts));
        }
    }
    None
}

/// `1..9` or `01..12`. A range above the limit has only enough values to exceed it.
fn range(text: &str) -> Option<Vec<String>> {
    let (from, to) = text.split_once("..")?;
    let (first, last): (u32, u32) = (from.parse().ok()?, to.parse().ok()?);
    let width = if from.starts_with('0') { from.len() } else { 0 };
    let show = |number: u32| format!("{number:0width$}");
    Some(if first <= last {
        (first..=last).take(BRACES_MAX + 1).map(show).collect()
    } else {
        (last..=first).rev().take(BRACES_MAX + 1).map(show).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn braces_are_lists_and_ranges() {
        let check = |text: &str, expected: &[&str]| {
            assert_eq!(expand_braces(text).expect("expands"), expected, "{text}");
        };
        check("a{b,c}d", &["abd", "acd"]);
        check("{08..11}", &["08", "09", "10", "11"]);
        check("{1..3}/{x,y}", &["1/x", "1/y", "2/x", "2/y", "3/x", "3/y"]);
        check("{a,{b,c}}", &["a", "b", "c"]);
        check("http://h/{a,b}?f={1,2}", &["http://h/a?f={1,2}", "http://h/b?f={1,2}"]);
        check("s3://b/?{a,b}", &["s3://b/?a", "s3://b/?b"]);
        check("{}{x}", &["{}{x}"]);
        for text in ["{a,x{1..200000}}", "{4000000000..1}"] {
            let error = expand_braces(text).expect_err("too many paths");
            assert_eq!(error.code(), ErrorCode::LimitExceeded, "{text}");
        }
    }
}
