//! Math functions, and the overflow checks that the analyzer adds to arithmetic.

pub(crate) mod bit_count;
pub(crate) mod catalog;
pub mod checked_arithmetic;
pub(crate) mod decimal_division;
pub(crate) mod decimal_product;
pub(crate) mod finite;
pub(crate) mod log;
pub(crate) mod random;
pub mod range_check;
pub mod round;
pub(crate) mod round_even;
pub(crate) mod shift_right;
pub(crate) mod special;
