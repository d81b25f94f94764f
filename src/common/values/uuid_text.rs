//! The written forms of a UUID.

use uuid::Uuid;

/// As in PostgreSQL and DuckDB, a UUID may have braces, and hyphens at any positions.
pub fn parse_uuid(text: &str) -> Option<Uuid> {
    let text = text.trim();
    let digits = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
    Uuid::try_parse(text).or_else(|_| Uuid::try_parse(&digits.replace('-', ""))).ok()
}
