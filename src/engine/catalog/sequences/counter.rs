//! The options and the position of a sequence, and the text of its file in a catalog.

use datafusion::common::TableReference;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::statement::create::SequenceOptions;
use swath_sql::statement::table_names::quote_name;

/// Begins the last line of the file once the sequence has been used.
const LAST_VALUE_LINE: &str = "-- last value: ";

/// A line of the file, if the sequence is that of an identity column.
const OWNED_LINE: &str = "-- owned by a column";

#[derive(Debug, Clone)]
pub(crate) struct Sequence {
    pub(crate) name: TableReference,
    pub(crate) start: i64,
    pub(crate) min: i64,
    pub(crate) max: i64,
    pub(crate) increment: i64,
    pub(crate) cycles: bool,
    pub(crate) last: Option<i64>,
    /// Whether it is dropped with the default that uses it.
    pub(crate) is_owned: bool,
}

impl Sequence {
    pub(crate) fn new(name: TableReference, options: &SequenceOptions) -> Result<Self> {
        let number = |text: &Option<String>| text.as_deref().map(parse_value).transpose();
        let (start, min, max) =
            (number(&options.start)?, number(&options.min)?, number(&options.max)?);
        let (increment, cycles) = (number(&options.increment)?.unwrap_or(1), options.cycles);
        let (lowest, highest) = if increment > 0 { (1, i64::MAX) } else { (i64::MIN, -1) };
        let (min, max) = (min.unwrap_or(lowest), max.unwrap_or(highest));
        let start = start.unwrap_or(if increment > 0 { min } else { max });
        let message = if increment == 0 {
            "INCREMENT must not be zero".to_string()
        } else if min >= max {
            format!("MINVALUE {min} must be less than MAXVALUE {max}")
        } else if !(min..=max).contains(&start) {
            format!("START {start} must be between MINVALUE {min} and MAXVALUE {max}")
        } else {
            return Ok(Sequence {
                name,
                start,
                min,
                max,
                increment,
                cycles,
                last: None,
                is_owned: false,
            });
        };
        Err(Error::sql(message).with_code(ErrorCode::InvalidParameterValue))
    }

    /// Continues at the position that its file records.
    pub(crate) fn resume(self, text: &str) -> Result<Self> {
        let last =
            text.lines().rev().find_map(|line| line.trim_start().strip_prefix(LAST_VALUE_LINE));
        let is_owned = text.lines().any(|line| line.trim() == OWNED_LINE);
        Ok(Sequence { is_owned, last: last.map(parse_value).transpose()?, ..self })
    }

    /// The next values.
    pub(super) fn advance(&mut self, count: usize) -> Result<Vec<i64>> {
        let (first, limit) =
            if self.increment > 0 { (self.min, self.max) } else { (self.max, self.min) };
        let (mut last, mut values) = (self.last, Vec::with_capacity(count));
        for _ in 0..count {
            let next = last.map_or(Some(self.start), |last| last.checked_add(self.increment));
            last = next
                .filter(|it| (self.min..=self.max).contains(it))
                .or(self.cycles.then_some(first));
            values.push(last.ok_or_else(|| {
                Error::data(format!(
                    "sequence `{}` has reached its limit of {limit}",
                    self.name.table()
                ))
                .with_code(ErrorCode::SequenceExhausted)
            })?);
        }
        self.last = last;
        Ok(values)
    }

    /// Makes `value` the last value, or else the next one.
    pub(super) fn move_to(&mut self, value: i64, is_used: bool) -> Result<()> {
        let last = if is_used { Some(value) } else { value.checked_sub(self.increment) };
        let Sequence { min, max, .. } = *self;
        self.last = Some(last.filter(|_| (min..=max).contains(&value)).ok_or_else(|| {
            let name = self.name.table();
            Error::data(format!(
                "{value} is outside the range of sequence `{name}`, {min} to {max}"
            ))
            .with_code(ErrorCode::NumericOutOfRange)
        })?);
        Ok(())
    }

    /// An unused sequence that has the values which this one has yet to return. If there are none,
    /// it has the last.
    pub(crate) fn remainder(&self) -> Self {
        let next = self.clone().advance(1).ok().and_then(|values| values.first().copied());
        Sequence { start: next.or(self.last).unwrap_or(self.start), last: None, ..self.clone() }
    }

    pub(crate) fn to_sql(&self) -> String {
        let Sequence { start, min, max, increment, .. } = self;
        let parts: Vec<String> = self.name.to_vec().iter().map(|part| quote_name(part)).collect();
        let (name, cycle) = (parts.join("."), if self.cycles { "CYCLE" } else { "NO CYCLE" });
        format!(
            "CREATE SEQUENCE {name} INCREMENT BY {increment} MINVALUE {min} MAXVALUE {max} START {start} {cycle}"
        )
    }

    pub(crate) fn file_text(&self) -> String {
        let position = self.last.map(|last| format!("{LAST_VALUE_LINE}{last}\n"));
        let owned = if self.is_owned { format!("{OWNED_LINE}\n") } else { String::new() };
        format!("{};\n{owned}{}", self.to_sql(), position.unwrap_or_default())
    }
}

fn parse_value(text: &str) -> Result<i64> {
    text.trim().parse().map_err(|_| {
        Error::sql(format!("a sequence requires BIGINT values, got {text}"))
            .with_code(ErrorCode::InvalidParameterValue)
    })
}
