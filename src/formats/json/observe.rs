//! JSON type inference: builds the shape of a file from its records.
//!
//! Every record is inspected, so the common case must be cheap. After the first values at a path,
//! a value goes through the shared type inference only if it could change the inferred type.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use swath_common::values::parse::{DateOrder, Notation, parse_double};

use super::keys::KeyIndex;
use super::shape::{FIELDS_MAX, Member, Shape};
use super::tokenizer::{Kind, Tape, Value};
use super::unescape::Unescaper;
use super::{is_null_word, json_notation};
use crate::csv::dialect::CsvOptions;
use crate::text::type_inference::Evidence;

/// Deeper values are read as JSON strings.
const NESTING_MAX: usize = 64;
/// A file with more distinct top-level keys is rejected, because each key is a column.
///
/// Limit (Reading): Distinct top-level keys in a JSON file that is read as columns
pub(super) const COLUMNS_MAX: usize = 20_000;
/// The only column of a file whose records are not objects, named as in DuckDB.
pub(super) const VALUE_COLUMN: &[u8] = b"json";
/// After each run of this many values, inference decides which values it can skip.
const REVIEW_INTERVAL: u64 = 256;

/// Collects the keys and value types of top-level objects.
pub(super) struct Observer {
    context: Context,
    columns: ObjectObserver,
}

struct Context {
    notation: Notation,
    null_words: Vec<String>,
    unescaper: Unescaper,
    nesting_max: usize,
}

impl Context {
    fn new(options: &CsvOptions) -> Self {
        Context {
            notation: json_notation(&options.notation),
            null_words: options.null_words.clone().unwrap_or_default(),
            unescaper: Unescaper::default(),
            nesting_max: options.nesting_max.unwrap_or(NESTING_MAX).min(NESTING_MAX),
        }
    }
}

impl Observer {
    pub(super) fn new(options: &CsvOptions) -> Self {
        Observer { context: Context::new(options), columns: ObjectObserver::default() }
    }

    /// Adds an object; returns false if there are more than [`COLUMNS_MAX`] keys.
    pub(super) fn observe(&mut self, record: Value<'_>) -> bool {
        self.columns.observe(record, self.context.nesting_max, COLUMNS_MAX, &mut self.context)
    }

    /// Adds a record that is the value of the only column.
    pub(super) fn observe_value(&mut self, record: Value<'_>) {
        if self.columns.members.is_empty() {
            self.columns.add_member(VALUE_COLUMN);
        }
        self.columns.members[0].values.observe(record, self.context.nesting_max, &mut self.context);
    }

    pub(super) fn finish(self) -> Vec<Member> {
        self.columns.members()
    }
}

/// Collects the types of the values of one column, without date formats.
pub(super) struct ColumnObserver {
    context: Context,
    values: ValueObserver,
}

impl ColumnObserver {
    pub(super) fn new(null_words: Vec<String>) -> Self {
        let context = Context {
            notation: Notation::default(),
            null_words,
            ..Context::new(&CsvOptions::default())
        };
        ColumnObserver { context, values: ValueObserver::default() }
    }

    #[inline]
    pub(super) fn observe(&mut self, value: Value<'_>) {
        self.values.observe(value, NESTING_MAX, &mut self.context);
    }

    /// The shape of the values so far.
    pub(super) fn shape(&self) -> Shape {
        self.values.shape()
    }
}

/// The shape of one value of a column, given as JSON. Any other text counts as a string.
pub fn shape_of(json: &str, options: &CsvOptions) -> Shape {
    // A number is complete only if something follows it.
    let text = format!("{json}\n");
    let (mut tape, mut observer) = (Tape::default(), ValueObserver::default());
    match tape.parse(text.as_bytes()) {
        Ok(len) if len == json.len() => {
            let mut context = Context::new(options);
            observer.observe(tape.root(text.as_bytes()), context.nesting_max, &mut context);
        }
        _ => observer.scalars.evidence.force_text(),
    }
    observer.shape()
}

/// The objects at one path.
#[derive(Default)]
struct ObjectObserver {
    keys: KeyIndex,
    members: Vec<MemberObserver>,
    /// The first member with each lower-case name.
    first_spellings: HashMap<String, usize>,
    object_count: u64,
}

struct MemberObserver {
    name: String,
    values: ValueObserver,
    /// The first member whose name equals this one apart from case; usually this one.
    first_spelling: usize,
    /// For a first spelling: the last object that had any spelling, and which one.
    last_seen: (u64, usize),
    has_case_twin: bool,
}

impl ObjectObserver {
    fn observe(
        &mut self,
        object: Value<'_>,
        levels: usize,
        key_count_max: usize,
        context: &mut Context,
    ) -> bool {
        self.object_count += 1;
        let mut previous = None;
        for value in object.children() {
            let key = context.unescaper.decode(value.key());
            let idx = match self.keys.find(key, previous) {
                Some(idx) => idx,
                None if self.members.len() == key_count_max => return false,
                None => self.add_member(key),
            };
            previous = Some(idx);
            let first = self.members[idx].first_spelling;
            let seen = (self.object_count, idx);
            let (object, spelling) = std::mem::replace(&mut self.members[first].last_seen, seen);
            let member = &mut self.members[idx];
            member.has_case_twin |= object == self.object_count && spelling != idx;
            member.values.observe(value, levels, context);
        }
        true
    }

    #[cold]
    fn add_member(&mut self, key: &[u8]) -> usize {
        let (idx, name) = (self.keys.insert(key), String::from_utf8_lossy(key).into_owned());
        self.members.push(MemberObserver {
            first_spelling: *self.first_spellings.entry(name.to_lowercase()).or_insert(idx),
            name,
            values: ValueObserver::default(),
            last_seen: (0, idx),
            has_case_twin: false,
        });
        idx
    }

    fn members(&self) -> Vec<Member> {
        let members = self.members.iter().map(|member| Member {
            name: member.name.clone(),
            shape: member.values.shape(),
            has_case_twin: member.has_case_twin,
        });
        members.collect()
    }
}

/// The values at one path.
#[derive(Default)]
struct ValueObserver {
    scalars: ScalarObserver,
    items: Option<Box<ValueObserver>>,
    objects: Option<Box<ObjectObserver>>,
    is_opaque: bool,
}

impl ValueObserver {
    #[inline(always)]
    fn observe(&mut self, value: Value<'_>, levels: usize, context: &mut Context) {
        match value.kind() {
            Kind::Null => {}
            Kind::Object | Kind::Array => self.observe_nested(value, levels, context),
            Kind::String if self.scalars.shortcut == Shortcut::AllStrings => {}
            kind => {
                let text = context.unescaper.decode(value.text());
                if !is_null_word(&context.null_words, text)
                    && !self.scalars.can_skip(kind, text, &context.notation)
                {
                    self.scalars.observe(kind, text, &context.notation);
                }
            }
        }
    }

    fn observe_nested(&mut self, value: Value<'_>, levels: usize, context: &mut Context) {
        if self.is_opaque || levels == 0 {
            self.is_opaque = true;
        } else if value.kind() == Kind::Array {
            let items = self.items.get_or_insert_default();
            value.children().for_each(|item| items.observe(item, levels - 1, context));
        } else if !self.objects.get_or_insert_default().observe(
            value,
            levels - 1,
            FIELDS_MAX,
            context,
        ) {
            (self.is_opaque, self.items, self.objects) = (true, None, None);
        }
    }

    fn shape(&self) -> Shape {
        Shape {
            evidence: self.scalars.evidence.clone(),
            has_strings: self.scalars.has_strings,
            item: self.items.as_ref().map(|items| Box::new(items.shape())),
            members: self.objects.as_ref().map(|objects| objects.members()),
            is_opaque: self.is_opaque,
        }
    }
}

/// The numbers, strings and booleans at one path.
#[derive(Default)]
struct ScalarObserver {
    evidence: Evidence,
    has_strings: bool,
    has_others: bool,
    observed_count: u64,
    shortcut: Shortcut,
    /// The most digits before and after the decimal point in any number without an exponent.
    digits_max: (usize, usize),
    /// The forms of the ISO dates and timestamps so far.
    iso_forms: Vec<IsoForm>,
}

/// Which values are known not to change the inferred type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Shortcut {
    #[default]
    None,
    Booleans,
    /// Numbers that are no longer than earlier ones, and exact in a DOUBLE.
    ShortNumbers,
    /// ISO dates or timestamps in a form that was seen before.
    IsoStrings,
    /// Strings that spell numbers of a length that was seen before.
    NumberStrings,
    AllStrings,
}

/// The length of an ISO date or timestamp, its fractional digits and whether it has a zone.
type IsoForm = (usize, u32, bool);

impl ScalarObserver {
    #[inline(always)]
    fn can_skip(&self, kind: Kind, text: &[u8], notation: &Notation) -> bool {
        match (self.shortcut, kind) {
            (Shortcut::AllStrings, Kind::String) | (Shortcut::Booleans, Kind::Boolean) => true,
            (Shortcut::ShortNumbers, Kind::Number) => {
                count_digits(text).is_some_and(|(integer, fraction)| {
                    integer <= self.digits_max.0
                        && fraction <= self.digits_max.1
                        && (integer + fraction <= f64::DIGITS as usize
                            || fraction > 0
                                && parse_double(text, b'.', true)
                                    .is_some_and(|(_, rounded)| !rounded))
                })
            }
            (Shortcut::NumberStrings, Kind::String) => self.evidence.has_number_string_like(text),
            (Shortcut::IsoStrings, Kind::String) => {
                iso_form(text, notation).is_some_and(|form| self.iso_forms.contains(&form))
            }
            _ => false,
        }
    }

    #[inline(never)]
    fn observe(&mut self, kind: Kind, bytes: &[u8], notation: &Notation) {
        let text = std::str::from_utf8(bytes).unwrap_or_default();
        if kind == Kind::String {
            self.evidence.observe_text(text, notation);
            match iso_form(bytes, notation) {
                Some(form) if self.iso_forms.contains(&form) => {}
                Some(form) => self.iso_forms.push(form),
                None => self.shortcut = Shortcut::None,
            }
            self.has_strings = true;
        } else {
            match kind {
                Kind::Number => self.evidence.observe_number(text),
                _ => self.evidence.observe(text, notation),
            }
            self.has_others = true;
        }
        if kind == Kind::Number {
            match count_digits(bytes) {
                Some((integer, fraction)) => {
                    self.digits_max =
                        (self.digits_max.0.max(integer), self.digits_max.1.max(fraction));
                }
                None if overflows(text) => self.evidence.force_text(),
                None => {}
            }
        }
        self.observed_count += 1;
        // In a mixed column all values are counted, to tell the majority from the exceptions.
        if self.has_strings && self.has_others {
            self.shortcut = Shortcut::None;
        } else if self.observed_count.is_multiple_of(REVIEW_INTERVAL) {
            self.shortcut = self.choose_shortcut(notation);
        }
    }

    fn choose_shortcut(&self, notation: &Notation) -> Shortcut {
        let decision = self.evidence.decide();
        let has_format = notation.date_format.is_some() || notation.timestamp_format.is_some();
        match decision.data_type {
            DataType::Boolean => Shortcut::Booleans,
            DataType::Int64 | DataType::Float64 | DataType::Decimal128(..) => {
                Shortcut::ShortNumbers
            }
            DataType::Date32 | DataType::Timestamp(..)
                if decision.order == DateOrder::Iso && !has_format =>
            {
                Shortcut::IsoStrings
            }
            DataType::Utf8View if self.evidence.has_only_number_strings() => {
                Shortcut::NumberStrings
            }
            DataType::Utf8View if self.has_strings && !decision.ambiguous_order => {
                Shortcut::AllStrings
            }
            _ => Shortcut::None,
        }
    }
}

/// The digits before and after the decimal point of a JSON number that has no letters.
#[inline(always)]
fn count_digits(number: &[u8]) -> Option<(usize, usize)> {
    let digits = number.strip_prefix(b"-").unwrap_or(number);
    let mut point = digits.len();
    for (at, byte) in digits.iter().enumerate() {
        match byte {
            b'.' => point = at,
            b'A'.. => return None,
            _ => {}
        }
    }
    Some((point, digits.len().saturating_sub(point + 1)))
}

/// Whether a number such as `1e999` is beyond the range of DOUBLE.
fn overflows(number: &str) -> bool {
    number.ends_with(|last: char| last.is_ascii_digit())
        && number.parse::<f64>().is_ok_and(f64::is_infinite)
}

#[inline]
fn iso_form(text: &[u8], notation: &Notation) -> Option<IsoForm> {
    let moment = notation.moment(text, DateOrder::Iso)?;
    Some((text.len(), moment.fraction_digits, moment.zoned))
}
