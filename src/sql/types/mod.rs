//! SQL types: their names, the logical types over Arrow's, and the casts that the binder adds.

pub(crate) mod assignment;
pub(crate) mod explicit_casts;
pub(crate) mod implicit_casts;
pub(crate) mod json_conversion;
pub(crate) mod literal_precision;
pub(crate) mod logical;
pub(crate) mod postgres_literals;
pub(crate) mod postgres_type_names;
pub(crate) mod propagation;
pub(crate) mod string_literals;
pub(crate) mod type_names;
