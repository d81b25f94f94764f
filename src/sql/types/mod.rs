//! SQL types: their names, the logical types over Arrow's, and implicit casts.

pub(crate) mod implicit_casts;
pub(crate) mod logical;
pub(crate) mod postgres_literals;
pub(crate) mod propagation;
pub(crate) mod type_names;
