//! Macros that make parameters.

/// Makes [`Params`](crate::Params): `params! { "day" => "2024-01-01", "limit" => 10 }`.
#[macro_export]
macro_rules! params {
    ($($name:expr => $value:expr),* $(,)?) => {
        $crate::Params::from([$(($name.to_string(), $crate::Param::from($value))),*])
    };
}

/// Makes [`Params`](crate::Params) for `?` or `$1`, `$2` and so on:
/// `positional_params!["2024-01-01", 10]`.
#[macro_export]
macro_rules! positional_params {
    ($($value:expr),* $(,)?) => {
        $crate::Param::positional::<$crate::Param>([$($crate::Param::from($value)),*])
    };
}
