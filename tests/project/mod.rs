//! The repository itself: its manual, its layers and its build.

mod docs;
mod layers;
mod reference;
mod workspace;
