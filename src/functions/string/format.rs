//! String formatting: `format('{} of {:.2f}', a, b)` and
//! `printf('%s of %.2f', a, b)`.
//!
//! Placeholders follow `format` in Python and fmtlib, and `printf` in C. A comma adds thousands
//! separators.
//!
//! Unlike in DuckDB, a DECIMAL is rounded as by `round` and its precision counts decimal places, a
//! BLOB is decoded as UTF-8, NaN has no sign, and `%x` of -2 is `-2`. As in C, `%'d` asks for
//! commas and `%.d` for no separator.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type};
use datafusion::common::cast::as_string_view_array;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::Error;

use crate::bounds::Bounds;
use crate::cast::nested_to_string;
use crate::errors::quote_value;

/// Whether a call of `format` gives a DECIMAL a precision without a type, as `{:.2}` does.
pub fn has_bare_decimal_precision(args: &[Expr], schema: &DFSchema) -> bool {
    let Some((Expr::Literal(template, _), values)) = args.split_first() else { return false };
    let template = template.try_as_str().flatten().unwrap_or_default();
    let is_decimal = |value: &Expr| value.get_type(schema).is_ok_and(|it| it.is_decimal());
    Style::Braces.find_placeholders(template).iter().any(|Placeholder { idx, spec, .. }| {
        spec.precision.is_some() && spec.kind.is_none() && values.get(*idx).is_some_and(is_decimal)
    })
}

/// Whether the template of a function prints the value at `position`, counted from 0, as a string
/// and not in a numeric format such as `%02d` or `{:.2f}`.
pub fn prints_as_string(function: &str, template: &str, position: usize) -> bool {
    let style = match function {
        "format" => Style::Braces,
        "printf" => Style::Percent,
        _ => return false,
    };
    style.find_placeholders(template).iter().any(|Placeholder { idx, spec, .. }| {
        *idx == position && (spec.kind == Some('s') || *spec == FormatSpec::default())
    })
}

/// `format` and `printf`.
pub(crate) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [Style::Braces, Style::Percent].into_iter().map(|style| {
        let signature = Signature::variadic_any(Volatility::Immutable);
        ScalarUDF::new_from_impl(Format { style, signature })
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Style {
    Braces,
    Percent,
}

impl Style {
    fn parse(self, pattern: &str) -> Result<Template, String> {
        match self {
            Style::Braces => parse_braces(pattern),
            Style::Percent => parse_printf(pattern),
        }
    }

    /// An invalid pattern has none, and is reported when it is applied.
    fn find_placeholders(self, pattern: &str) -> Vec<Placeholder> {
        self.parse(pattern).map(|template| template.placeholders).unwrap_or_default()
    }
}

/// A parsed pattern.
struct Template {
    placeholders: Vec<Placeholder>,
    /// The text after the last of them.
    end: String,
}

struct Placeholder {
    /// The text between the previous one and this.
    before: String,
    /// The index of its value.
    idx: usize,
    spec: FormatSpec,
}

impl Template {
    /// A value can be used any number of times, so it stops once the text exceeds `max_bytes`.
    fn fill(
        &self,
        values: &[Value<'_>],
        max_bytes: usize,
        text: &mut String,
    ) -> Result<(), String> {
        for Placeholder { before, idx, spec } in &self.placeholders {
            if text.len() > max_bytes {
                break;
            }
            text.push_str(before);
            let value = values.get(*idx).ok_or_else(|| format!("no argument at index {idx}"))?;
            text.push_str(&spec.show(value)?);
        }
        text.push_str(&self.end);
        Ok(())
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Format {
    style: Style,
    signature: Signature,
}

impl Format {
    fn explain(&self, pattern: &str, what: &str) -> Error {
        let hint = match self.style {
            Style::Braces => {
                "placeholders are {}, {0} or {:.2f}; for literal braces, use {{ and }}"
            }
            Style::Percent => "placeholders are %s, %d or %.2f; for a literal percent sign, use %%",
        };
        let pattern = quote_value(pattern);
        Error::data(format!("`{}` cannot apply format {pattern}: {what}", self.name())).hint(hint)
    }
}

impl ScalarUDFImpl for Format {
    fn name(&self) -> &str {
        match self.style {
            Style::Braces => "format",
            Style::Percent => "printf",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        if let Some(pattern) = arguments.first() {
            crate::errors::require_cast(self.name(), pattern, &DataType::Utf8View)?;
        }
        Ok(DataType::Utf8View)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let pattern = cast(&arrays[0], &DataType::Utf8View)?;
        let pattern = as_string_view_array(&pattern)?;
        let columns = arrays[1..].iter().map(Column::from_array).collect::<Result<Vec<_>>>()?;
        let nulls: Vec<_> = arrays.iter().filter_map(|array| array.logical_nulls()).collect();
        let mut built = StringViewBuilder::with_capacity(pattern.len());
        let bounds = Bounds::from_options(&args.config_options);
        let mut len_bytes = 0;
        let mut values = Vec::new();
        let mut text = String::new();
        // Most rows have the pattern of the row before.
        let mut parsed: Option<(&str, Template)> = None;
        for row in 0..pattern.len() {
            // As with other functions, NULL in gives NULL out.
            if nulls.iter().any(|nulls| nulls.is_null(row)) {
                built.append_null();
                continue;
            }
            let pattern = pattern.value(row);
            let explain = |what: String| self.explain(pattern, &what);
            let (_, template) = match parsed.take() {
                Some(same) if same.0 == pattern => parsed.insert(same),
                _ => parsed.insert((pattern, self.style.parse(pattern).map_err(explain)?)),
            };
            values.clear();
            values.extend(columns.iter().map(|column| column.value(row)));
            text.clear();
            let max_bytes = bounds.result_max_bytes() - len_bytes;
            template.fill(&values, max_bytes, &mut text).map_err(explain)?;
            len_bytes += text.len();
            bounds.check_size(self.name(), len_bytes)?;
            built.append_value(&text);
        }
        Ok(ColumnarValue::Array(Arc::new(built.finish())))
    }
}

/// An argument: its values in their default format, and as numbers if it is numeric.
struct Column {
    strings: ArrayRef,
    numbers: Option<ArrayRef>,
}

impl Column {
    fn from_array(array: &ArrayRef) -> Result<Self> {
        let strings = match nested_to_string::has_custom_format(array.data_type()) {
            true => nested_to_string::text(array)?,
            false => cast(array, &DataType::Utf8View)?,
        };
        let wide = match array.data_type() {
            data_type if data_type.is_integer() => Some(DataType::Decimal128(38, 0)),
            DataType::Decimal32(_, scale)
            | DataType::Decimal64(_, scale)
            | DataType::Decimal128(_, scale) => Some(DataType::Decimal128(38, *scale)),
            data_type if data_type.is_floating() => Some(DataType::Float64),
            _ => None,
        };
        let numbers = wide.map(|wide| cast(array, &wide)).transpose()?;
        Ok(Column { strings, numbers })
    }

    fn value(&self, row: usize) -> Value<'_> {
        let text = self.strings.as_string_view().value(row);
        let number = self.numbers.as_ref().map(|numbers| match numbers.data_type() {
            DataType::Decimal128(_, scale) => {
                Number::Exact(numbers.as_primitive::<Decimal128Type>().value(row), *scale)
            }
            _ => Number::Double(numbers.as_primitive::<Float64Type>().value(row)),
        });
        Value { text, number }
    }
}

#[derive(Debug, Clone, Copy)]
struct Value<'a> {
    text: &'a str,
    number: Option<Number>,
}

#[derive(Debug, Clone, Copy)]
enum Number {
    /// An unscaled value and its scale: 123 and 2 are 1.23.
    Exact(i128, i8),
    Double(f64),
}

/// How a placeholder formats its value.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct FormatSpec {
    fill: Option<char>,
    align: Option<char>,
    sign: Option<char>,
    /// Whether to pad with zeros between the sign and the digits.
    zeros: bool,
    width: usize,
    /// The separator between thousands.
    separator: Option<char>,
    precision: Option<usize>,
    kind: Option<char>,
}

impl FormatSpec {
    /// Reads `[[fill]align][sign][0][width][,][.precision][kind]`.
    fn parse(text: &str) -> Option<FormatSpec> {
        let mut spec = FormatSpec::default();
        let mut rest: &[char] = &text.chars().collect::<Vec<_>>();
        match rest {
            [fill, align @ ('<' | '>' | '^'), ..] => {
                (spec.fill, spec.align) = (Some(*fill), Some(*align));
                rest = &rest[2..];
            }
            [align @ ('<' | '>' | '^'), ..] => {
                spec.align = Some(*align);
                rest = &rest[1..];
            }
            _ => {}
        }
        if let [sign @ ('+' | '-' | ' '), tail @ ..] = rest {
            (spec.sign, rest) = (Some(*sign), tail);
        }
        rest = spec.parse_width(rest, true)?;
        match rest {
            [] => {}
            [kind] => spec.kind = Some(*kind),
            _ => return None,
        }
        Some(spec)
    }

    /// Reads `[0][width][separator][.precision]`, and returns what follows. In braces, `t` makes
    /// the next character the separator.
    fn parse_width<'a>(&mut self, mut rest: &'a [char], is_in_braces: bool) -> Option<&'a [char]> {
        if let ['0', tail @ ..] = rest {
            (self.zeros, rest) = (true, tail);
        }
        (self.width, rest) = parse_number(rest)?;
        match rest {
            [separator @ (',' | '_'), tail @ ..] => {
                (self.separator, rest) = (Some(*separator), tail)
            }
            [separator @ '\'', tail @ ..] | ['t', separator, tail @ ..] if is_in_braces => {
                (self.separator, rest) = (Some(*separator), tail);
            }
            _ => {}
        }
        if let ['.', tail @ ..] = rest {
            let (precision, tail) = parse_number(tail)?;
            (self.precision, rest) = (Some(precision), tail);
        }
        Some(rest)
    }

    fn show(&self, value: &Value<'_>) -> Result<String, String> {
        let wrong = |what| Err(format!("{} is not {what}", quote_value(value.text)));
        let (sign, digits) = match (self.kind, value.number) {
            (None | Some('s'), None) => {
                let text: String = match self.precision {
                    Some(len) => value.text.chars().take(len).collect(),
                    None => value.text.to_string(),
                };
                return Ok(self.padded(text, '<'));
            }
            (Some('s'), Some(_)) => return Ok(self.padded(value.text.to_string(), '<')),
            (_, None) => return wrong("a number"),
            (Some('d' | 'i' | 'u' | 'x' | 'X' | 'o' | 'b'), Some(Number::Exact(whole, 0))) => {
                let (sign, size) = (whole < 0, whole.unsigned_abs());
                (
                    sign,
                    match self.kind {
                        Some('x') => format!("{size:x}"),
                        Some('X') => format!("{size:X}"),
                        Some('o') => format!("{size:o}"),
                        Some('b') => format!("{size:b}"),
                        _ => size.to_string(),
                    },
                )
            }
            (Some('d' | 'i' | 'u' | 'x' | 'X' | 'o' | 'b'), _) => return wrong("an integer"),
            (Some('f' | 'F'), Some(number)) => format_fixed(number, self.precision.unwrap_or(6)),
            (None, Some(number @ Number::Exact(..))) if self.precision.is_some() => {
                format_fixed(number, self.precision.unwrap_or(0))
            }
            (Some('e' | 'E' | 'g' | 'G'), Some(number))
            | (None, Some(number @ Number::Double(_)))
                if self.kind.is_some() || self.precision.is_some() =>
            {
                let double = match number {
                    Number::Double(double) => double,
                    Number::Exact(units, scale) => units as f64 / 10_f64.powi(i32::from(scale)),
                };
                let is_exponent = matches!(self.kind, Some('e' | 'E'));
                let digits = match is_exponent {
                    true => format_exponent(double.abs(), self.precision.unwrap_or(6)),
                    false => format_general(double.abs(), self.precision.unwrap_or(6).max(1)),
                };
                let is_upper = matches!(self.kind, Some('E' | 'G'));
                (has_minus_sign(double), if is_upper { digits.to_uppercase() } else { digits })
            }
            (None, Some(_)) => match value.text.strip_prefix('-') {
                Some(digits) => (true, digits.to_string()),
                None => (false, value.text.to_string()),
            },
            (Some(kind), Some(_)) => return Err(format!("unknown format specifier {kind:?}")),
        };
        let digits = match self.separator {
            Some(separator) => group_thousands(&digits, separator),
            None => digits,
        };
        let sign = match (sign, self.sign) {
            (true, _) => "-",
            (false, Some('+')) => "+",
            (false, Some(' ')) => " ",
            _ => "",
        };
        let is_finite = digits.starts_with(|first: char| first.is_ascii_hexdigit());
        if self.zeros && self.align.is_none() && is_finite {
            let width = self.width.saturating_sub(sign.len());
            return Ok(format!("{sign}{digits:0>width$}"));
        }
        let signed = if sign.is_empty() { digits } else { [sign, &digits].concat() };
        Ok(self.padded(signed, '>'))
    }

    fn padded(&self, text: String, usual: char) -> String {
        let missing = self.width.saturating_sub(text.chars().count());
        let before = match self.align.unwrap_or(usual) {
            '<' => 0,
            '^' => missing / 2,
            _ => missing,
        };
        if missing == 0 {
            return text;
        }
        let fill = self.fill.unwrap_or(' ').to_string();
        [fill.repeat(before), text, fill.repeat(missing - before)].concat()
    }
}

/// A larger width or precision is rejected, because it could exhaust the memory.
/// Limit (Functions): Width or precision in `format` and `printf`
const WIDTH_MAX: usize = 10_000;

/// Parses the leading digits, or 0 if there are none. Also returns the rest.
fn parse_number(text: &[char]) -> Option<(usize, &[char])> {
    let len = text.iter().take_while(|digit| digit.is_ascii_digit()).count();
    let digits: String = text[..len].iter().collect();
    let number = if len == 0 { 0 } else { digits.parse().ok()? };
    (number <= WIDTH_MAX).then_some((number, &text[len..]))
}

/// Negative zero has one, and NaN has none.
fn has_minus_sign(double: f64) -> bool {
    double.is_sign_negative() && !double.is_nan()
}

/// Formats as `%f`. Returns whether the number is negative, and its digits.
fn format_fixed(number: Number, precision: usize) -> (bool, String) {
    match number {
        Number::Double(double) if double.is_finite() => {
            (has_minus_sign(double), format!("{:.precision$}", double.abs()))
        }
        Number::Double(double) => {
            (has_minus_sign(double), if double.is_nan() { "nan" } else { "inf" }.to_string())
        }
        Number::Exact(units, scale) => {
            let scale = usize::try_from(scale).unwrap_or(0);
            let mut size = units.unsigned_abs();
            if let Some(cut) = scale.checked_sub(precision).filter(|cut| *cut > 0) {
                let unit = 10_u128.pow(cut as u32);
                size = size / unit + u128::from(size % unit >= unit / 2);
            }
            let kept = scale.min(precision);
            let digits = format!("{size:0>width$}", width = kept + 1);
            let (whole, part) = digits.split_at(digits.len() - kept);
            let point = if precision > 0 { "." } else { "" };
            (units < 0, format!("{whole}{point}{part:0<precision$}"))
        }
    }
}

/// Formats as `%e` in C: `1.5e+06`.
fn format_exponent(double: f64, precision: usize) -> String {
    let text = format!("{double:.precision$e}");
    match text.split_once('e') {
        Some((digits, power)) => {
            let (sign, power) = match power.strip_prefix('-') {
                Some(power) => ('-', power),
                None => ('+', power),
            };
            format!("{digits}e{sign}{power:0>2}")
        }
        None => text.to_lowercase(),
    }
}

/// Formats as `%g`: `precision` significant digits, with an exponent if it is very large or small.
fn format_general(double: f64, precision: usize) -> String {
    let text = format_exponent(double, precision - 1);
    let power: Option<i32> = text.split_once('e').and_then(|(_, power)| power.parse().ok());
    let Some(power) = power else { return text };
    let trimmed = |digits: &str| match digits.contains('.') {
        true => digits.trim_end_matches('0').trim_end_matches('.').to_string(),
        false => digits.to_string(),
    };
    if power < -4 || power >= precision as i32 {
        let (digits, power) = text.split_once('e').unwrap_or((&text, "+00"));
        return format!("{}e{power}", trimmed(digits));
    }
    let decimals = (precision as i32 - 1 - power).max(0) as usize;
    trimmed(&format!("{double:.decimals$}"))
}

/// Inserts a separator between the thousands of the integer part.
fn group_thousands(digits: &str, separator: char) -> String {
    let len = digits.find(|part: char| !part.is_ascii_digit()).unwrap_or(digits.len());
    let (whole, rest) = digits.split_at(len);
    let mut text = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (len - at) % 3 == 0 {
            text.push(separator);
        }
        text.push(digit);
    }
    // Where points separate thousands, a comma separates the fraction.
    text + &if separator == '.' { rest.replace('.', ",") } else { rest.to_string() }
}

/// Reads `{}`, `{0}` and `{:>5}`; `{{` and `}}` are braces.
fn parse_braces(pattern: &str) -> Result<Template, String> {
    let mut placeholders = Vec::new();
    let mut text = String::new();
    let mut next = 0;
    let mut rest = pattern;
    while let Some(at) = rest.find(['{', '}']) {
        text.push_str(&rest[..at]);
        let brace = &rest[at..=at];
        rest = &rest[at + 1..];
        if let Some(after) = rest.strip_prefix(brace) {
            text.push_str(brace);
            rest = after;
            continue;
        }
        let placeholder = rest.split_once('}').filter(|_| brace == "{");
        let (placeholder, after) = placeholder.ok_or_else(|| format!("unmatched {brace}"))?;
        let (number, spec) = placeholder.split_once(':').unwrap_or((placeholder, ""));
        let idx = if number.is_empty() {
            next += 1;
            next - 1
        } else {
            number.parse().map_err(|_| format!("invalid placeholder {{{placeholder}}}"))?
        };
        let spec = FormatSpec::parse(spec)
            .ok_or_else(|| format!("invalid placeholder {{{placeholder}}}"))?;
        placeholders.push(Placeholder { before: std::mem::take(&mut text), idx, spec });
        rest = after;
    }
    text.push_str(rest);
    Ok(Template { placeholders, end: text })
}

/// Reads `%s`, `%-5.2f` and `%2$d`; `%%` is a percent sign.
fn parse_printf(pattern: &str) -> Result<Template, String> {
    let all: Vec<char> = pattern.chars().collect();
    let mut placeholders = Vec::new();
    let mut text = String::new();
    let mut next = 0;
    let mut rest = &all[..];
    let mut are_numbered = None;
    while let [first, tail @ ..] = rest {
        rest = tail;
        if *first != '%' {
            text.push(*first);
            continue;
        }
        if let ['%', tail @ ..] = rest {
            text.push('%');
            rest = tail;
            continue;
        }
        let is_numbered = match parse_number(rest) {
            Some((number @ 1.., ['$', tail @ ..])) => {
                (next, rest) = (number - 1, tail);
                true
            }
            _ => false,
        };
        if *are_numbered.get_or_insert(is_numbered) != is_numbered {
            return Err("either all placeholders must have a number, or none".to_string());
        }
        let mut spec = FormatSpec { align: Some('>'), ..FormatSpec::default() };
        while let [flag @ ('-' | '+' | ' ' | '0' | ',' | '\''), tail @ ..] = rest {
            match flag {
                '-' => spec.align = Some('<'),
                '0' => spec.zeros = true,
                ',' | '\'' => spec.separator = Some(','),
                sign => spec.sign = Some(*sign),
            }
            rest = tail;
        }
        if spec.zeros && spec.align == Some('>') {
            spec.align = None;
        }
        let zeros = spec.zeros;
        rest = spec.parse_width(rest, false).ok_or("the width is too large")?;
        spec.zeros |= zeros;
        // C's length modifiers are ignored.
        while let ['l' | 'h', tail @ ..] = rest {
            rest = tail;
        }
        let [kind, tail @ ..] = rest else { return Err("incomplete % placeholder".to_string()) };
        (spec.kind, rest) = (Some(*kind), tail);
        placeholders.push(Placeholder { before: std::mem::take(&mut text), idx: next, spec });
        next += 1;
    }
    Ok(Template { placeholders, end: text })
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUES: [Value<'_>; 4] = [
        Value { text: "ä", number: None },
        Value { text: "-1234567", number: Some(Number::Exact(-1_234_567, 0)) },
        Value { text: "2.5", number: Some(Number::Double(2.5)) },
        Value { text: "12.345", number: Some(Number::Exact(12_345, 3)) },
    ];

    fn apply(style: Style, pattern: &str) -> Result<String, String> {
        let mut text = String::new();
        style.parse(pattern)?.fill(&VALUES, usize::MAX, &mut text).map(|()| text)
    }

    #[test]
    fn numeric_formats_are_not_string_uses() {
        let check = |function, template, expected: [bool; 2]| {
            assert_eq!([0, 1].map(|idx| prints_as_string(function, template, idx)), expected);
        };
        check("printf", "%d%% %-5s", [false, true]);
        check("format", "{{}} {}-{:02d}", [true, false]);
        check("format", "{1} {0:.2f}", [false, true]);
        check("printf", "%2$s %1$d", [false, true]);
        check("upper", "%s {}", [false, false]);
    }

    #[test]
    fn braces_are_filled_in_order_or_by_number() {
        let check = |pattern: &str, expected: &str| {
            let found = apply(Style::Braces, pattern).unwrap_or_else(|_| "error".into());
            assert_eq!(found, expected, "{pattern}");
        };
        check("{} and {}", "ä and -1234567");
        check("{1}{0}{{}}", "-1234567ä{}");
        check("none", "none");
        check("{} {} {} {} {}", "error");
        check("}", "error");
        check("{:>3}|{:,}|{:08.3f}|{:.2f}", "  ä|-1,234,567|0002.500|12.35");
        check("{0:*^4}|{0:<3}|{1:x}|{2:+.1e}|{2:g}|{3:.0f}", "*ä**|ä  |-12d687|+2.5e+00|2.5|12");
        check("{0:d}", "error");
        check("{2:d}", "error");
        check("{0:>99999999}", "error");
    }

    #[test]
    fn percents_are_filled_as_c_does() {
        let check = |pattern: &str, expected: &str| {
            let found = apply(Style::Percent, pattern).unwrap_or_else(|_| "error".into());
            assert_eq!(found, expected, "{pattern}");
        };
        check("%s|%d|%.2f|%08.1f|%%", "ä|-1234567|2.50|000012.3|%");
        check("%-3s|%,d|%6.2f|%g", "ä  |-1,234,567|  2.50|12.345");
        check("%s %s %s %s", "ä -1234567 2.5 12.345");
        check("%d", "error");
        check("50 %", "error");
    }

    #[test]
    fn numbers_keep_their_significant_digits() {
        let all = [0.0, 1e-5, 1234567.0, 0.1, 100_000.0];
        let found: Vec<String> = all.iter().map(|number| format_general(*number, 6)).collect();
        assert_eq!(found, ["0", "1e-05", "1.23457e+06", "0.1", "100000"]);
        assert_eq!(format_fixed(Number::Exact(-5, 3), 1), (true, "0.0".to_string()));
        assert_eq!(format_fixed(Number::Exact(5, 1), 0), (false, "1".to_string()));
        assert_eq!(format_fixed(Number::Exact(7, 0), 2), (false, "7.00".to_string()));
    }
}
