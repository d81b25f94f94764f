//! Translation of the memory pool's errors.

use super::{Error, ErrorCode, ErrorKind, between, lower_first};

/// Parts of the names of memory consumers, and what users call them. The first match wins.
const OPERATORS: [(&str, &str); 8] = [
    ("TopK", "a sort with LIMIT"),
    ("TopN", "a per-group top-N"),
    ("Aggregate", "an aggregation"),
    ("Group", "an aggregation"),
    ("Window", "a window function"),
    ("Join", "a join"),
    ("Sort", "a sort"),
    ("Repartition", "an exchange"),
];

pub(super) fn out_of_memory(text: &str) -> Error {
    let text = text.trim_start_matches("Resources exhausted: ");
    // The pool lists its largest consumers on further lines.
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join(" ");
    let error = |cause: &str| {
        Error::new(ErrorKind::Limit, format!("out of memory: {cause}"))
            .with_code(ErrorCode::OutOfMemory)
            .hint("raise the limit with --memory 8GB")
    };
    let request = between(&text, "ailed to allocate additional ", " with ");
    let request = request.and_then(|request| request.split_once(" for "));
    let (Some((size, consumer)), Some(limit)) = (request, between(&text, "pool_size: ", ")"))
    else {
        return error(&lower_first(&text));
    };
    let known = OPERATORS.iter().find(|(part, _)| consumer.contains(part));
    let operator = known.map_or(consumer, |(_, operator)| operator);
    error(&format!("{operator} could not allocate another {size} (limit: {limit})"))
}
