//! Registry entries for the math functions, in alphabetical order.

use crate::registry::Property::{HiddenInExplain, Replaceable};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("abs(x)", "Returns the absolute value.", "SELECT abs(-3)"),
    function("acos(x)", "Returns the inverse cosine, in radians.", "SELECT acos(0.5)"),
    function("acosh(x)", "Returns the inverse hyperbolic cosine.", "SELECT acosh(2)"),
    function("asin(x)", "Returns the inverse sine, in radians.", "SELECT asin(0.5)"),
    function("asinh(x)", "Returns the inverse hyperbolic sine.", "SELECT asinh(1)"),
    function("atan(x)", "Returns the inverse tangent, in radians.", "SELECT atan(1)"),
    function("atan2(y, x)", "Returns the angle of the point (x, y), in radians.",
        "SELECT atan2(1, -1)"),
    function("atanh(x)", "Returns the inverse hyperbolic tangent.", "SELECT atanh(0.5)"),
    function("binom(n, k)", "Counts the ways to choose k of n items.", "SELECT binom(49, 6)"),
    function("bit_count(integer)", "Counts the bits that are set.", "SELECT bit_count(7)"),
    function("cbrt(x)", "Returns the cube root.", "SELECT cbrt(27)"),
    function("ceil(x)", "Rounds toward positive infinity.", "SELECT ceil(9.2)")
        .aliases(&["ceiling"]),
    function("cos(x)", "Returns the cosine of an angle in radians.", "SELECT cos(0)"),
    function("cosh(x)", "Returns the hyperbolic cosine.", "SELECT cosh(1)"),
    function("cot(x)", "Returns the cotangent of an angle in radians.", "SELECT cot(1)"),
    function("decimal_div(a, b)",
        "Divides a by b with 20 decimal places, or as DOUBLE if one is a floating-point number.",
        "SELECT decimal_div(10.00, 3)")
        .properties(&[Replaceable]),
    function("degrees(x)", "Converts radians to degrees.", "SELECT degrees(pi())"),
    function("even(x)", "Rounds away from zero to an even number.", "SELECT even(2.1)"),
    function("exp(x)", "Raises e to the power of x.", "SELECT exp(1)"),
    function("factorial(n)", "Multiplies the integers from 1 to n.", "SELECT factorial(5)"),
    function("fdiv(a, b)", "Divides a by b as DOUBLE and rounds down.", "SELECT fdiv(-7, 2)")
        .macros(&["fdiv(a, b) AS floor(CAST(a AS DOUBLE) / CAST(b AS DOUBLE))"]),
    function("floor(x)", "Rounds toward negative infinity.", "SELECT floor(-9.2)"),
    function("fmod(a, b)", "Returns the remainder of a / b as DOUBLE, with the sign of b.",
        "SELECT fmod(-7, 2)")
        .macros(&[
            "fmod_signed(rest, b) AS CASE WHEN rest <> 0 AND (rest < 0) <> (b < 0) THEN rest + b \
             ELSE rest END",
            "fmod(a, b) AS fmod_signed(CAST(a AS DOUBLE) % CAST(b AS DOUBLE), CAST(b AS DOUBLE))",
        ]),
    function("gamma(x)", "Returns the gamma function, which is (x - 1)! for a positive integer.",
        "SELECT gamma(5.5)"),
    function("gcd(a, b)", "Returns the greatest common divisor of two integers.",
        "SELECT gcd(12, 18)")
        .aliases(&["greatest_common_divisor"])
        .macros(&["greatest_common_divisor(a, b) AS gcd(a, b)"]),
    function("isfinite(x)",
        "Tests whether a number, date or timestamp is neither infinite nor NaN.",
        "SELECT isfinite(1.5::DOUBLE)"),
    function("isinf(x)",
        "Tests whether a number is positive or negative infinity; false for a date or timestamp.",
        "SELECT isinf('-inf'::DOUBLE)"),
    function("isnan(x)", "Tests whether a number is NaN.", "SELECT isnan('nan'::DOUBLE)"),
    function("iszero(x)", "Tests whether a number is zero, of either sign.", "SELECT iszero(0.0)"),
    function("lcm(a, b)", "Returns the least common multiple of two integers.", "SELECT lcm(4, 6)")
        .aliases(&["least_common_multiple"])
        .macros(&["least_common_multiple(a, b) AS lcm(a, b)"]),
    function("lgamma(x)",
        "Returns the natural logarithm of the absolute value of the gamma function.",
        "SELECT lgamma(1000)"),
    function("ln(x)", "Returns the natural logarithm.", "SELECT ln(10)"),
    function("log([base, ] x)", "Returns the logarithm to a base, which defaults to 10.",
        "SELECT log(2, 8), log(100)"),
    function("log10(x)", "Returns the base-10 logarithm.", "SELECT log10(1000)"),
    function("log2(x)", "Returns the base-2 logarithm.", "SELECT log2(8)"),
    function("mod(a, b)", "Returns the remainder of a / b, with the sign of a; the same as a % b.",
        "SELECT mod(-7, 2)")
        .macros(&["mod(a, b) AS a % b"]),
    function("nanvl(x, fallback)", "Returns x, or the fallback if x is NaN.",
        "SELECT nanvl('nan'::DOUBLE, 0)"),
    function("nextafter(x, y)", "Returns the floating-point number next to x in the direction of y.",
        "SELECT nextafter(1, 2)"),
    function("pi()", "Returns the constant pi.", "SELECT pi()"),
    function("power(base, exponent)", "Raises a number to a power.", "SELECT power(2, 10)")
        .aliases(&["pow"]),
    function("radians(x)", "Converts degrees to radians.", "SELECT radians(180)"),
    function("random()",
        "Returns a random DOUBLE from 0 up to but excluding 1; volatile, so each row gets a new \
         value.",
        "SELECT random() < 1")
        .aliases(&["rand"]),
    function("round(x [, decimals])",
        "Rounds half away from zero; negative decimals round to tens, hundreds and so on.",
        "SELECT round(2.345, 2), round(1250, -2)"),
    function("round_even(x, decimals)", "Rounds half to even, also known as banker's rounding.",
        "SELECT round_even(2.345, 2), round_even(2.355, 2)")
        .aliases(&["roundbankers"])
        .macros(&[
            "round_even(x, n) AS round(swath_break_ties(x, n), n)",
            "roundbankers(x, n) AS round_even(x, n)",
        ]),
    function("seeded_random(seed, n)",
        "Returns the nth value of a repeatable random sequence, from 0 up to but excluding 1.",
        "SELECT seeded_random(42, 1)"),
    function("shift_left(integer, bits)", "Shifts the bits of an integer to the left.",
        "SELECT shift_left(1, 4)"),
    function("sign(x)", "Returns -1, 0 or 1 as BIGINT for a negative, zero or positive number.",
        "SELECT sign(-2.5)")
        .macros(&["sign(x) AS CAST(signum(CAST(x AS DOUBLE)) AS BIGINT)"]),
    function("signbit(x)", "Tests whether a number is negative or a negative zero.",
        "SELECT signbit('-0'::DOUBLE)"),
    function("signum(x)",
        "Returns -1, 0 or 1 as a floating-point number for a negative, zero or positive number.",
        "SELECT signum(-2.5)"),
    function("sin(x)", "Returns the sine of an angle in radians.", "SELECT sin(pi() / 2)"),
    function("sinh(x)", "Returns the hyperbolic sine.", "SELECT sinh(1)"),
    function("sqrt(x)", "Returns the square root.", "SELECT sqrt(16)"),
    function("tan(x)", "Returns the tangent of an angle in radians.", "SELECT tan(1)"),
    function("tanh(x)", "Returns the hyperbolic tangent.", "SELECT tanh(1)"),
    function("trunc(x [, decimals])", "Rounds toward zero.", "SELECT trunc(-2.789, 1)"),
    function("xor(a, b)", "Returns the bitwise exclusive OR of two integers.", "SELECT xor(5, 3)")
        .macros(&["xor(a, b) AS (a | b) - (a & b)"]),
    unlisted("swath_decimal_38").properties(&[HiddenInExplain]),
    unlisted("swath_one_nan").properties(&[HiddenInExplain]),
    unlisted("swath_whole").properties(&[HiddenInExplain]),
];
