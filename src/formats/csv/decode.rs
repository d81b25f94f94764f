//! Column decoding: converts string fields to typed Arrow arrays, exactly or with an error.
//!
//! The CSV and JSON readers share it, so a value written as a string follows the same rules in
//! both. Its fast paths must accept the same values as `formats::text::parse`.

mod number_patterns;
mod strides;

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BinaryArray, BooleanBuilder, Date32Builder,
    Decimal128Builder, Float64Builder, Int64Builder, IntervalMonthDayNanoArray, PrimitiveBuilder,
    StringArray,
};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, DecimalType, IntervalUnit, TimeUnit};
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Detail, Error, ErrorCode, ReadHint, Suits};
use swath_common::logical_type::LogicalType;
use swath_common::sql_type::sql_type_name;
use swath_common::time_zone::local_to_utc;
use swath_common::units::quote_literal;
use swath_common::values::blob_text::unescape_bytes;
use swath_common::values::dictionary_codes::{Codes, Demand};
use swath_common::values::parse;
use swath_common::values::parse::{Conversion, DUMP_NULL, DateOrder, LeadingZeros, Notation};
use swath_common::values::rounding;
use swath_common::zone::Zone;

use self::number_patterns::NumberPatterns;
use super::reject::OnError;
use super::simd::strings::ViewBuilder;
use crate::convert::Drift;
use crate::file_notation::FileReading;
use crate::text::type_inference::{SeenNotation, StringOrder, is_code, wider_type};

/// How one column of a dataset is read from text.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnSpec {
    /// The column's name as the dataset spells it.
    pub name: String,
    /// The exact spelling in the files, if other columns differ from it only by case.
    pub source_name: Option<String>,
    /// All its names in the files, if the option `rename` applies to one of them. No file has two.
    pub stored_names: Vec<String>,
    /// The name of the column whose fields this one has as they are written.
    pub text_of: Option<String>,
    /// The type to produce.
    pub data_type: DataType,
    /// The order of dates, for dates and timestamps.
    pub order: DateOrder,
    /// Whether the type was inferred. If so, `007` is not a number.
    pub guessed: bool,
    /// Strings that are NULL in every column. The default is words such as `NA`, except in VARCHAR
    /// columns.
    pub null_words: Option<Arc<[String]>>,
    /// How numbers and dates are written. Its formats take precedence over `order`.
    pub notation: Notation,
    /// How the values of this column are written, beyond what the user specified.
    pub conversion: Conversion,
    /// If files differ in their notation, what each has in place of `order`, `conversion` and the
    /// decimal separator.
    pub file_readings: Arc<[FileReading]>,
    /// The type was inferred from a notation that SQL casts do not accept, such as `$1,200` or
    /// `15 Jan 2024`. String operations read it as it is written.
    pub is_converted: bool,
    /// For a column that a few values made VARCHAR: how all its other values can be read.
    pub majority: Option<Arc<ColumnSpec>>,
    /// The column is VARCHAR only because no value was found in it.
    pub has_no_values: bool,
    /// The column is VARCHAR because its numbers may be strings, as `"9.5"` in JSON and `CAD 101`.
    pub has_quoted_numbers: bool,
    /// Its strings that are numbers or dates, each with the positions of the struct fields that
    /// lead to them. A list stands for its items.
    pub string_orders: Vec<(Vec<usize>, StringOrder)>,
    /// Quoted numbers beyond the samples may be different spellings of one number.
    pub needs_all_spellings: bool,
    /// If the column is VARCHAR because its dates fit several orders, the options that set one.
    pub date_order_options: Vec<String>,
    /// The type is that of a column or an operation in the statement, and not given by an option.
    pub is_typed_by_use: bool,
    /// What the load record keeps of its notation. It is set only for the source of COPY INTO.
    pub seen_notation: SeenNotation,
    /// The type that the record keeps, which is `Null` without values. It is set for the same.
    pub seen_type: Option<DataType>,
    /// The type that its values would need, if earlier loads depend on the one that it has.
    pub refused_type: Option<DataType>,
    /// What a scan must check because files declare other types.
    pub drift: Drift,
}

impl ColumnSpec {
    /// A column whose type the user or the file declared, with default options.
    pub fn new(name: impl Into<String>, data_type: DataType) -> Self {
        ColumnSpec {
            name: name.into(),
            source_name: None,
            stored_names: Vec::new(),
            text_of: None,
            data_type,
            order: DateOrder::Iso,
            guessed: false,
            null_words: None,
            notation: Notation::default(),
            conversion: Conversion::default(),
            file_readings: Arc::default(),
            is_converted: false,
            majority: None,
            has_no_values: false,
            has_quoted_numbers: false,
            string_orders: Vec::new(),
            needs_all_spellings: false,
            date_order_options: Vec::new(),
            is_typed_by_use: false,
            seen_notation: SeenNotation::default(),
            seen_type: None,
            refused_type: None,
            drift: Drift::None,
        }
    }

    /// Whether its name is enough to find it in the files.
    pub fn is_found_by_name(&self) -> bool {
        self.source_name.is_none() && self.stored_names.is_empty()
    }

    /// The same column, but found in the files as another one is.
    #[must_use]
    pub fn found_like(self, other: &ColumnSpec) -> Self {
        ColumnSpec {
            source_name: other.source_name.clone(),
            stored_names: other.stored_names.clone(),
            ..self
        }
    }

    /// The name of its fields in the files, in any case.
    pub(crate) fn field_name(&self) -> &str {
        self.text_of.as_deref().unwrap_or(&self.name)
    }

    /// The name of the type in messages about values that do not fit.
    pub(crate) fn type_name(&self) -> String {
        if self.labels().is_some() { "ENUM".to_string() } else { sql_type_name(&self.data_type) }
    }

    /// Whether a field is an identifier such as `007`, which must not become a number.
    #[inline]
    pub(crate) fn rejects_code(&self, text: &[u8]) -> bool {
        let text = trim_spaces(text);
        match self.conversion.leading_zeros {
            LeadingZeros::Accept => false,
            LeadingZeros::TwoDigits if self.data_type.is_integer() => {
                text.len() > 2 && is_code(text)
            }
            LeadingZeros::TwoDigits => text.len() > 2 && parse::has_leading_zero(text),
            LeadingZeros::Reject => is_code(text),
        }
    }

    /// The values that the column accepts, if it is declared as an ENUM.
    fn labels(&self) -> Option<&[String]> {
        let LogicalType::Enum(labels) = self.conversion.logical_type.as_deref()? else {
            return None;
        };
        Some(labels.as_slice())
    }

    /// Marks the error for a value that does not fit the type.
    pub(crate) fn mark_mismatch(&self, error: Error, text: &str) -> Error {
        let mut error = error
            .with_code(ErrorCode::InvalidTextRepresentation)
            .with_detail(Detail::RejectableRow);
        if !self.guessed
            && let Some(wider) = self.refused_type.clone().or_else(|| wider_type(self, text))
        {
            error = error.with_detail(Detail::WiderType(self.name.clone(), sql_type_name(&wider)));
        }
        match self.data_type {
            DataType::Date32 | DataType::Timestamp(..) => error.with_detail(Detail::DateField),
            _ => error,
        }
    }

    /// Adds the calls of a table function that read a value which does not fit the type.
    pub(crate) fn add_mismatch_hints(
        &self,
        error: Error,
        function: &str,
        file: &str,
        text: &str,
    ) -> Error {
        let read_as = |sql_type: &str| {
            let types = format!("{{{}: '{sql_type}'}}", quote_literal(&self.name));
            ReadHint::new(format!("to read it as {sql_type}"), function, file, Suits::AllFiles)
                .with("types", types)
        };
        let has_dates = matches!(self.data_type, DataType::Date32 | DataType::Timestamp(..));
        // A value that is parsed but does not fit needs another type, not another format.
        let is_parsed = self.notation.moment(text.trim().as_bytes(), self.order).is_some();
        let wider = wider_type(self, text).filter(|wider| match self.guessed {
            true => wider.is_numeric() && !is_code(text.as_bytes()),
            false => has_dates && is_parsed,
        });
        let wider = wider.map(|wider| read_as(&sql_type_name(&wider)));
        let formats =
            parse::format_options(text).filter(|_| has_dates && !self.guessed && !is_parsed);
        let formats = formats.map(|options| {
            format!("if all values are written like this, specify the format: {options}")
        });
        let error = formats.into_iter().fold(error, Error::hint);
        wider.into_iter().chain([read_as("VARCHAR")]).fold(error, Error::read_hint)
    }

    /// The name under which zone maps store the column. Each way of reading it has its own.
    pub fn zone_map_key(&self) -> String {
        let mut name = self.name.to_lowercase();
        for source in self.source_name.iter().chain(&self.stored_names) {
            name += &format!("\n={source}");
        }
        let is_usual = self.guessed
            && self.order == DateOrder::Iso
            && self.conversion == Conversion::default();
        if !is_usual && self.data_type != DataType::Utf8View {
            name += &format!("\n{:?} {} {:?}", self.order, self.guessed, self.conversion);
        }
        if self.conversion.text_formulas {
            name += "\ntext formulas";
        }
        if !self.file_readings.is_empty() {
            name += &format!("\n{:?}", self.file_readings);
        }
        if let Some(labels) = self.labels() {
            name += &format!("\n{labels:?}");
        }
        if let Some(zone) = self.local_zone() {
            name += &format!("\n{zone}");
        }
        name
    }

    /// The time zone of the values without an offset in a TIMESTAMPTZ column that accepts them.
    fn local_zone(&self) -> Option<&str> {
        let DataType::Timestamp(_, zone) = &self.data_type else { return None };
        zone.as_deref().filter(|_| !self.guessed || self.conversion.mixes_zones)
    }
}

/// Why a reader must report a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueIssue {
    /// The text is not a value of the column's type.
    NotOfType,
    /// The bytes are not UTF-8.
    NotUtf8,
}

/// Collects the values of one column.
pub struct ColumnBuilder {
    spec: ColumnSpec,
    values: Values,
    /// Words such as `NA` that were read as NULL since the last report: the count and the first.
    pub(crate) null_words_seen: Option<(u64, String)>,
    /// DOUBLE and REAL values that lost digits since the last report.
    pub rounded_count: u64,
    /// Quoted numbers that were spelled unlike the sample since the last report: the count and the
    /// first of them.
    pub(crate) respelled_seen: Option<(u64, String)>,
    /// Whether values need more than being read as their type.
    has_rules: bool,
    /// Whether the fast path looks for quotes.
    strips_quotes: bool,
    /// Set if the fast path looks for formatted numbers.
    patterns: Option<Box<NumberPatterns>>,
    local_zone: Option<Zone>,
    labels: Option<HashSet<Vec<u8>>>,
    rejects_period: bool,
    /// Set if strings get dictionary codes once an operator looks for them.
    demand: Option<Demand>,
}

enum Values {
    Boolean(BooleanBuilder),
    Integer(Int64Builder),
    Double(Float64Builder),
    Decimal(Decimal128Builder, u8, i8),
    Date(Date32Builder),
    Timestamp(Int64Builder, TimeUnit),
    /// Times of day, and the nanoseconds of their unit.
    Time(Int64Builder, i64),
    Text(ViewBuilder),
    /// Any other type: text that Arrow's own cast accepts.
    Cast(ViewBuilder),
}

impl Values {
    fn are_numbers(&self) -> bool {
        matches!(self, Values::Integer(_) | Values::Double(_) | Values::Decimal(..))
    }
}

impl ColumnBuilder {
    pub fn new(spec: ColumnSpec) -> Self {
        let values = match &spec.data_type {
            DataType::Boolean => Values::Boolean(BooleanBuilder::new()),
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                Values::Integer(Int64Builder::new())
            }
            DataType::Float32 | DataType::Float64 => Values::Double(Float64Builder::new()),
            DataType::Decimal128(precision, scale) if *scale >= 0 => {
                Values::Decimal(Decimal128Builder::new(), *precision, *scale)
            }
            DataType::Date32 => Values::Date(Date32Builder::new()),
            DataType::Timestamp(unit, _) => Values::Timestamp(Int64Builder::new(), *unit),
            DataType::Time64(TimeUnit::Nanosecond) => Values::Time(Int64Builder::new(), 1),
            DataType::Time64(_) => Values::Time(Int64Builder::new(), 1_000),
            DataType::Utf8View | DataType::Utf8 | DataType::LargeUtf8 => {
                Values::Text(ViewBuilder::new())
            }
            _ => Values::Cast(ViewBuilder::new()),
        };
        let is_narrow = matches!(
            spec.data_type,
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Float32
        );
        let has_null_words = spec.null_words.as_ref().is_some_and(|words| !words.is_empty());
        let labels: Option<HashSet<Vec<u8>>> = spec
            .labels()
            .map(|labels| labels.iter().map(|label| label.as_bytes().to_vec()).collect());
        let notation = &spec.notation;
        let patterns = (notation.has_number_formatting() && values.are_numbers())
            .then(|| Box::new(NumberPatterns::new(notation.decimal)));
        // The fast path would take these for a part of the number, or of its quoting.
        let has_odd_units = (notation.units.iter().flat_map(|unit| unit.bytes()))
            .any(|byte| matches!(byte, b'0'..=b'9' | b'"' | b'\'' | b'\\'));
        let has_rules = labels.is_some()
            || has_null_words
            || has_odd_units
            || is_narrow
            || spec.conversion.text_formulas;
        let local_zone = spec.local_zone().and_then(|zone| zone.parse().ok());
        ColumnBuilder {
            spec,
            values,
            null_words_seen: None,
            rounded_count: 0,
            respelled_seen: None,
            has_rules,
            strips_quotes: false,
            patterns,
            local_zone,
            labels,
            rejects_period: false,
            demand: None,
        }
    }

    /// A lone period is a missing number, but also a mangled one. A user who has declared the type
    /// and asks for the rows that do not fit gets such rows too.
    pub(crate) fn for_reader(mut spec: ColumnSpec, on_error: OnError) -> Self {
        // Messages name the column that the user knows.
        spec.name = spec.text_of.take().unwrap_or(spec.name);
        let rejects_period = on_error == OnError::Reject && !spec.guessed;
        ColumnBuilder { rejects_period, ..ColumnBuilder::new(spec) }
    }

    pub(crate) fn spec(&self) -> &ColumnSpec {
        &self.spec
    }

    pub fn push_null(&mut self) {
        match &mut self.values {
            Values::Boolean(builder) => builder.append_null(),
            Values::Integer(builder) | Values::Timestamp(builder, _) | Values::Time(builder, _) => {
                builder.append_null();
            }
            Values::Double(builder) => builder.append_null(),
            Values::Decimal(builder, ..) => builder.append_null(),
            Values::Date(builder) => builder.append_null(),
            Values::Text(builder) | Values::Cast(builder) => builder.append_null(),
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self.values, Values::Text(_))
    }

    /// Appends `bytes[range]` if it is a string or a short number in plain notation, reading whole
    /// words around it. Otherwise returns false and leaves the value to [`ColumnBuilder::push`].
    #[inline]
    pub(crate) fn push_within(&mut self, bytes: &[u8], range: std::ops::Range<usize>) -> bool {
        let (start, end, decimal) = (range.start, range.end, self.spec.notation.decimal);
        match &mut self.values {
            _ if self.has_rules || self.spec.conversion.number.is_some() => false,
            _ if self.patterns.is_some() => false,
            Values::Text(builder) => builder.append_prefix(&bytes[start..], range.len()),
            Values::Double(builder) => parse::double_within(bytes, start, end, decimal, true)
                .map(|number| builder.append_value(number))
                .is_some(),
            Values::Integer(builder) => parse::digits::Digits::read(bytes, start, end, decimal)
                .filter(|digits| !digits.has_mark && !digits.zero_first)
                .map(|digits| digits.number as i64 * if digits.negative { -1 } else { 1 })
                .map(|number| builder.append_value(number))
                .is_some(),
            _ => false,
        }
    }

    /// Appends a number that a file stores as one, if it needs no conversion or check.
    #[cfg(feature = "sqlite")]
    #[inline]
    pub(crate) fn push_integer(&mut self, number: i64) -> bool {
        match &mut self.values {
            Values::Integer(builder) if !self.has_rules => builder.append_value(number),
            _ => return false,
        }
        true
    }

    /// Like [`ColumnBuilder::push_integer`].
    #[cfg(feature = "sqlite")]
    #[inline]
    pub(crate) fn push_double(&mut self, number: f64) -> bool {
        match &mut self.values {
            Values::Double(builder) if !self.has_rules => builder.append_value(number),
            _ => return false,
        }
        true
    }

    /// Reports the words that were read as NULL and the numbers that lost digits, for a file that
    /// has no lines.
    #[cfg(any(feature = "excel", feature = "sqlite"))]
    pub(crate) fn report_changed_values(&mut self, file: &str, notes: &swath_common::notes::Notes) {
        use swath_common::notes::NoteKind;
        let name = &self.spec.name;
        if let Some((count, word)) = self.null_words_seen.take() {
            let subject = format!("treated '{word}' and similar values as NULL");
            notes.tally(NoteKind::NullWord, &subject, count, || format!("{file}, `{name}`"));
        }
        let count = std::mem::take(&mut self.rounded_count);
        if count > 0 {
            let type_name = self.spec.type_name();
            let subject = format!(
                "rounded values in `{name}` that have more digits than {type_name} can hold"
            );
            notes.tally(NoteKind::Rounded, &subject, count, || file.to_string());
        }
    }

    /// Appends one value. An empty field is NULL, and so is `""` except as a VARCHAR or BLOB.
    #[inline]
    pub fn push(&mut self, mut text: &[u8], mut quoted: bool) -> Result<(), ValueIssue> {
        if self.spec.conversion.text_formulas
            && let Some(inner) = parse::strip_text_formula(text)
        {
            text = inner;
            quoted = true;
        }
        let is_text = matches!(self.values, Values::Text(_));
        if text.is_empty() && !(quoted && (is_text || self.spec.data_type.is_binary())) {
            self.push_null();
            return Ok(());
        }
        if let Some(words) = &self.spec.null_words
            && words.iter().any(|word| word.as_bytes() == text)
        {
            self.push_null();
            return Ok(());
        }
        if text == DUMP_NULL.as_bytes() && !quoted && self.spec.null_words.is_none() {
            self.push_null_word(DUMP_NULL);
            return Ok(());
        }
        if quoted
            && let Some(rule) = self.spec.conversion.spelling
            && !rule.allows(trim_spaces(text))
        {
            if rule.is_enforced {
                return Err(ValueIssue::NotOfType);
            }
            let first = || (0, String::from_utf8_lossy(text).into_owned());
            self.respelled_seen.get_or_insert_with(first).0 += 1;
        }
        if self.labels.as_ref().is_some_and(|labels| !labels.contains(text)) {
            return Err(ValueIssue::NotOfType);
        }
        if !self.spec.rejects_code(text) && (self.push_value(text) || self.push_exact_number(text))
        {
            return Ok(());
        }
        let Some(text) = std::str::from_utf8(text).ok().filter(|_| !is_text) else {
            return Err(ValueIssue::NotUtf8);
        };
        let is_rejected = self.rejects_period && text.trim_ascii() == ".";
        if self.spec.null_words.is_none() && parse::is_null_word(text) && !is_rejected {
            self.push_null_word(text);
            return Ok(());
        }
        Err(ValueIssue::NotOfType)
    }

    fn push_null_word(&mut self, word: &str) {
        self.null_words_seen.get_or_insert_with(|| (0, word.to_string())).0 += 1;
        self.push_null();
    }

    /// Appends a number such as `7.0` or `1.5e3` if a given integer or DECIMAL type holds it exactly.
    #[cold]
    fn push_exact_number(&mut self, text: &[u8]) -> bool {
        let spec = &self.spec;
        if spec.guessed {
            return false;
        }
        let Some(text) = self.without_notation(text) else { return false };
        let number = rounding::parse_exact_number(
            trim_spaces(&text),
            spec.notation.decimal,
            &spec.data_type,
        );
        match (&mut self.values, number) {
            (Values::Integer(builder), Some(number))
                if let Ok(number) = i64::try_from(number)
                    && fits(number, &spec.data_type) =>
            {
                builder.append_value(number);
            }
            (Values::Decimal(builder, precision, _), Some(number))
                if Decimal128Type::is_valid_decimal_precision(number, *precision) =>
            {
                builder.append_value(number);
            }
            _ => return false,
        }
        true
    }

    /// A number without its separators, currency or unit. Other values stay as they are.
    #[inline]
    fn without_notation<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let (notation, format) = (&self.spec.notation, self.spec.conversion.number.as_ref());
        match format.and_then(|format| format.to_plain(text, notation)) {
            Some(plain) => Some(plain.into()),
            None if notation.has_number_formatting() && self.values.are_numbers() => {
                notation.strip_formatting(trim_spaces(text))
            }
            None => Some(text.into()),
        }
    }

    /// Appends the value, or returns false and leaves the column as it was.
    fn push_value(&mut self, text: &[u8]) -> bool {
        let (notation, guessed) = (&self.spec.notation, self.spec.guessed);
        let decimal = notation.decimal;
        let conversion = &self.spec.conversion;
        let bare = self.without_notation(text);
        let Some(text) = bare.as_deref() else { return false };
        match &mut self.values {
            Values::Text(builder) => return builder.append(text),
            Values::Integer(builder) => match parse::parse_integer(trim_spaces(text), guessed) {
                Some(number) if fits(number, &self.spec.data_type) => {
                    builder.append_value(number);
                }
                _ => return false,
            },
            Values::Double(builder) => {
                let Some((number, rounded)) =
                    parse::parse_double(trim_spaces(text), decimal, guessed)
                else {
                    return false;
                };
                if self.spec.data_type == DataType::Float32
                    && number.is_finite()
                    && (number as f32).is_infinite()
                {
                    return false;
                }
                let loses_precision = self.spec.data_type == DataType::Float32
                    && rounding::is_rounded_as_real(number);
                // A query also rounds other long numbers to DOUBLE.
                let is_long_integer =
                    rounded && text.trim_ascii().iter().skip(1).all(u8::is_ascii_digit);
                if conversion.is_exact && (loses_precision || is_long_integer) {
                    return false;
                }
                self.rounded_count += u64::from(rounded || loses_precision);
                builder.append_value(number);
            }
            Values::Decimal(builder, precision, scale) => {
                let text = trim_spaces(text);
                match parse::parse_decimal(text, *precision, *scale, decimal, guessed) {
                    Some(number) => builder.append_value(number),
                    None => return false,
                }
            }
            Values::Boolean(builder) => {
                let text = trim_spaces(text);
                let letter =
                    parse::parse_boolean_letter(text).filter(|_| conversion.boolean_letters);
                match letter.or_else(|| parse::parse_boolean(text, guessed)) {
                    Some(flag) => builder.append_value(flag),
                    None => return false,
                }
            }
            Values::Date(builder) => {
                let text = trim_spaces(text);
                let days = notation.date(text, self.spec.order);
                match days {
                    Some(days) => builder.append_value(days),
                    None => return false,
                }
            }
            Values::Timestamp(builder, unit) => {
                let text = trim_spaces(text);
                let moment = notation.moment(text, self.spec.order);
                let moment = moment
                    .map(|it| if conversion.truncates_nanos { it.truncate_to_micros() } else { it })
                    .filter(|moment| match (moment.zoned, has_zone(&self.spec.data_type)) {
                        // A zone is never dropped, and only assumed if the user or a note specifies
                        // it.
                        (true, false) => false,
                        (false, true) => !guessed || conversion.mixes_zones,
                        _ => true,
                    })
                    .and_then(|moment| match self.local_zone.filter(|_| !moment.zoned) {
                        Some(zone) => local_to_utc(moment.in_unit(*unit)?, *unit, &zone),
                        None => moment.in_unit(*unit),
                    });
                match moment {
                    Some(moment) => builder.append_value(moment),
                    None => return false,
                }
            }
            Values::Time(builder, tick) => match parse::parse_time(trim_spaces(text)) {
                Some(nanos) if nanos % *tick == 0 => builder.append_value(nanos / *tick),
                _ => return false,
            },
            Values::Cast(builder) => {
                let Ok(text) = std::str::from_utf8(text) else { return false };
                if convert(&StringArray::from(vec![text]), &self.spec).is_err() {
                    return false;
                }
                return builder.append(text.as_bytes());
            }
        }
        true
    }

    /// If an operator looks for the dictionary codes of the next arrays, later ones will have them.
    pub(crate) fn offer_codes(&mut self) {
        if self.spec.data_type == DataType::Utf8View && !self.has_rules {
            self.demand.get_or_insert_default();
        }
    }

    /// Discards all values since the last call of `finish`.
    pub(crate) fn clear(&mut self) {
        let rejects_period = self.rejects_period;
        *self = ColumnBuilder { rejects_period, ..ColumnBuilder::new(self.spec.clone()) };
    }

    /// The array of all values since the last call.
    pub fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let wanted = &self.spec.data_type;
        let array: ArrayRef = match &mut self.values {
            Values::Boolean(builder) => Arc::new(builder.finish()),
            Values::Integer(builder) => Arc::new(take_builder(builder).finish()),
            Values::Double(builder) => Arc::new(take_builder(builder).finish()),
            Values::Decimal(builder, precision, scale) => {
                Arc::new(builder.finish().with_precision_and_scale(*precision, *scale)?)
            }
            Values::Date(builder) => Arc::new(take_builder(builder).finish()),
            Values::Timestamp(builder, _) | Values::Time(builder, _) => {
                let ticks = builder.finish();
                return Ok(datafusion::arrow::array::make_array(
                    ticks.to_data().into_builder().data_type(wanted.clone()).build()?,
                ));
            }
            Values::Text(builder) | Values::Cast(builder) => {
                let codes = builder.take_codes();
                let strings: ArrayRef = Arc::new(builder.finish());
                match (codes, &self.demand) {
                    (Some((dictionary, rows)), _) => {
                        Codes { dictionary, rows: rows.into() }.attach(strings)
                    }
                    (None, Some(demand)) if !demand.is_set() => demand.watch(strings),
                    (None, _) => strings,
                }
            }
        };
        if array.data_type() == wanted { Ok(array) } else { convert(&array, &self.spec) }
    }
}

/// Converts what a builder has collected to the type of its column.
fn convert(array: &dyn Array, spec: &ColumnSpec) -> Result<ArrayRef, ArrowError> {
    use DataType::{FixedSizeList, LargeList, List, Map, Struct};
    if spec.data_type.is_binary() {
        let strings = strict_cast(array, &DataType::Utf8View)?;
        let bytes = strings.as_string_view().iter().map(|text| text.map(unescape_bytes));
        return strict_cast(&bytes.collect::<BinaryArray>(), &spec.data_type);
    }
    if !matches!(spec.data_type, List(_) | LargeList(_) | FixedSizeList(..) | Struct(_) | Map(..)) {
        return strict_cast(array, &spec.data_type);
    }
    let strings = strict_cast(array, &DataType::Utf8View)?;
    Ok(super::nested::decode(strings.as_string_view().clone(), spec)?)
}

/// Replaces a builder with one of the same size, because growing it again would copy the values.
fn take_builder<T: ArrowPrimitiveType>(builder: &mut PrimitiveBuilder<T>) -> PrimitiveBuilder<T> {
    std::mem::replace(builder, PrimitiveBuilder::with_capacity(builder.values_slice().len()))
}

/// A cast that fails where a value does not fit.
pub(crate) fn strict_cast(array: &dyn Array, wanted: &DataType) -> Result<ArrayRef, ArrowError> {
    // Arrow cannot read an interval with a time, which is how they are written.
    if array.data_type().is_string() && *wanted == DataType::Interval(IntervalUnit::MonthDayNano) {
        let strings = strict_cast(array, &DataType::Utf8View)?;
        let parse = |text: &str| {
            parse::parse_interval(text).ok_or_else(|| {
                ArrowError::ParseError(format!("Invalid input syntax for type interval: {text:?}"))
            })
        };
        let intervals = strings.as_string_view().iter().map(|text| text.map(parse).transpose());
        return Ok(Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray, ArrowError>>()?));
    }
    cast_with_options(array, wanted, &CastOptions { safe: false, ..CastOptions::default() })
}

fn has_zone(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(_, Some(_)))
}

fn fits(number: i64, data_type: &DataType) -> bool {
    match data_type {
        DataType::Int8 => i8::try_from(number).is_ok(),
        DataType::Int16 => i16::try_from(number).is_ok(),
        DataType::Int32 => i32::try_from(number).is_ok(),
        _ => true,
    }
}

#[inline]
fn trim_spaces(mut text: &[u8]) -> &[u8] {
    while let [b' ', rest @ ..] | [rest @ .., b' '] = text {
        text = rest;
    }
    text
}
