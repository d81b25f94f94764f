//! The fuzz targets of the decoder, and the random files that they and its tests use.

mod nested;
pub mod pages;
pub(crate) mod sample;
pub mod snappy;
