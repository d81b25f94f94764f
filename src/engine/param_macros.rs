//! Macros that make parameters.

/// Makes [`Params`](crate::Params): `params! { "day" => "2024-01-01", "limit" => 10 }`.
///
/// | Rust type | SQL type |
/// |---|---|
/// | `bool` | BOOLEAN |
/// | `i8` to `i64`, `u16`, `u32`, `usize` | BIGINT |
/// | `u64` | UBIGINT |
/// | `f32`, `f64` | REAL, DOUBLE |
/// | Strings, `&Path`, `PathBuf` | VARCHAR |
/// | `Vec<u8>`, `&[u8]`, `Bytes` | BLOB |
/// | `NaiveDate`, `NaiveTime`, `TimeDelta` | DATE, TIME, INTERVAL |
/// | `NaiveDateTime`, `DateTime` | TIMESTAMP, TIMESTAMPTZ |
/// | `serde_json::Value` | JSON text |
/// | `Vec<T>`, `&[T]`, `[T; N]` | A list |
/// | `Option<T>`, `&T` | The type of `T`; NULL for `None` |
/// | `ScalarValue` | Its own type, such as a decimal, a struct or a typed NULL |
#[macro_export]
macro_rules! params {
    ($($name:expr => $value:expr),* $(,)?) => {
        $crate::Params::from([$(($name.to_string(), $crate::Param::from($value))),*])
    };
}

/// Makes [`Params`](crate::Params) for `?` or `$1`, `$2` and so on:
/// `positional_params!["2024-01-01", 10]`.
///
/// Each statement numbers its `?` from 1. The types are those of `params!`.
#[macro_export]
macro_rules! positional_params {
    ($($value:expr),* $(,)?) => {
        $crate::Param::positional::<$crate::Param>([$($crate::Param::from($value)),*])
    };
}
