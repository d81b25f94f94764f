//! What is kept between statements and processes never changes a result.

mod cache;
mod cached_plans;
mod column_cache;
mod materialized_views;
pub(crate) mod reuse;
