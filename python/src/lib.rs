//! The native module of the `swath` Python package.
