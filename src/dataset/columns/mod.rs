//! What a column of a dataset has beside its values: its text, its logical type, and the cause of
//! its type.

pub mod earlier_loads;
pub(crate) mod encoded_fields;
pub mod field_text;
pub mod logical_types;
pub(crate) mod name_variants;
pub(crate) mod null_columns;
pub(crate) mod renames;
pub mod stray_value;
pub mod string_order;
