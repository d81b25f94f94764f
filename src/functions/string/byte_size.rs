//! Human-readable byte sizes: `format_bytes` and its variants.

use datafusion::logical_expr::ScalarUDF;

use super::integer_to_string;

/// The byte size functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        integer_to_string("format_bytes", |count| format_size(count, 1024, BINARY)),
        integer_to_string("formatreadablesize", |count| format_size(count, 1024, BINARY)),
        integer_to_string("formatreadabledecimalsize", |count| format_size(count, 1000, DECIMAL)),
    ]
}

const BINARY: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const DECIMAL: [&str; 6] = ["kB", "MB", "GB", "TB", "PB", "EB"];

/// A count of bytes with one digit behind the point, the others cut.
fn format_size(count: i64, base: u64, units: [&str; 6]) -> String {
    let sign = if count < 0 { "-" } else { "" };
    let size = count.unsigned_abs();
    let (mut unit, mut unit_name) = (1_u64, None);
    for name in units {
        if size / unit < base {
            break;
        }
        (unit, unit_name) = (unit * base, Some(name));
    }
    match unit_name {
        None => format!("{sign}{size} {}", if size == 1 { "byte" } else { "bytes" }),
        Some(name) => format!("{sign}{}.{} {name}", size / unit, size % unit * 10 / unit),
    }
}
