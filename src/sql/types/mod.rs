//! SQL types: their names, the logical types over Arrow's, and the casts that the binder adds.

pub mod assignment;
pub(crate) mod explicit_casts;
pub(crate) mod implicit_casts;
pub mod json_conversion;
pub(crate) mod literal_precision;
pub mod logical;
pub mod postgres_expressions;
pub mod postgres_literals;
pub mod postgres_type_names;
pub(crate) mod propagation;
pub(crate) mod string_literals;
pub mod type_names;
