//! Rules of the language that are checked by enumeration. Single cases are in `testdata/slt`.

mod casts;
mod common_types;
mod comparisons;
mod differences;
mod distinct_aggregates;
mod expression_bounds;
mod fine_times;
mod function_examples;
mod logical_types;
mod overflow;
mod queries;
mod regexp;
mod repeated_evaluation;
mod shorthands;
mod spellings;
mod stored_logical_types;
mod time_zones;
mod type_errors;
