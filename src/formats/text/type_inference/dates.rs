//! Type inference for dates and timestamps: which [`DateOrder`] fits the values of a column.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use serde::{Deserialize, Serialize};
use swath_common::values::parse;
use swath_common::values::parse::{DateOrder, Moment, NamedDate, Notation};

const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// What the dates and timestamps of a column look like.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DateEvidence {
    /// Values that fit some order.
    count: u64,
    /// Date cells of a spreadsheet, which agree with any order and are in no other count.
    pub(super) typed_count: u64,
    /// Values that fit each of [`DateOrder::ALL`].
    order_counts: [u64; DateOrder::ALL.len()],
    /// Values that fit with the day first and with the month first.
    ambiguous_count: u64,
    /// Values such as `24/03/11`, which also fit with the year first. That order is never inferred,
    /// but it makes the others ambiguous.
    year_first_count: u64,
    /// The separators of dates that do not start with the year, as a set of bits. A column that
    /// mixes `31.12.2024` and `01/02/2024` may mix their orders as well.
    pub(super) separators: u8,
    has_time: bool,
    has_zoned: bool,
    has_unzoned: bool,
    fraction_digits_max: u32,
    /// Some values are before 1677 or after 2262, where nanoseconds end.
    has_far: bool,
    /// The first value with a month name.
    pub(super) example: Option<String>,
    /// The longest date and the longest timestamp that start with the day or the month.
    numeric_examples: [String; 2],
}

/// The reading that fits the most values.
pub(super) struct DateReading {
    /// How many values it fits.
    pub(super) count: u64,
    /// `None` if two orders fit equally well.
    pub(super) order: Option<DateOrder>,
    pub(super) data_type: DataType,
    /// Some values have a time zone and others have none.
    pub(super) mixes_zones: bool,
    /// Some values need nanoseconds, and others are beyond their range.
    pub(super) truncates_nanos: bool,
}

impl DateEvidence {
    /// Observes a value and returns whether it is a date or a timestamp.
    pub(super) fn observe(&mut self, text: &str, notation: &Notation) -> bool {
        let bytes = text.as_bytes();
        let is_given = self.observe_in_order(bytes, DateOrder::Given, notation);
        let fits = self.observe_numeric(bytes, notation) || self.observe_named(text) || is_given;
        self.count += u64::from(fits);
        fits
    }

    /// Counts ISO dates or timestamps that show nothing new.
    pub(super) fn repeat_iso(&mut self, count: u64) {
        self.count += count;
        for order in [DateOrder::Iso, DateOrder::MonthName, DateOrder::MonthNameShort] {
            self.order_counts[order as usize] += count;
        }
    }

    /// Observes a date cell in ISO notation; false if it is not a valid date or timestamp.
    #[cfg(feature = "excel")]
    pub(super) fn observe_typed(&mut self, text: &[u8]) -> bool {
        let Some(moment) = Notation::default().moment(text, DateOrder::Iso) else { return false };
        self.observe_moment(moment, text.contains(&b':'));
        self.typed_count += 1;
        true
    }

    fn observe_numeric(&mut self, text: &[u8], notation: &Notation) -> bool {
        let mut separators = text.iter().filter(|byte| !byte.is_ascii_digit());
        let (Some(separator), Some(_)) = (separators.next(), separators.next()) else {
            return false;
        };
        let Some(separator) = b"./-".iter().position(|known| known == separator) else {
            return false;
        };
        if self.observe_in_order(text, DateOrder::Iso, notation) {
            self.order_counts[DateOrder::MonthName as usize] += 1;
            self.order_counts[DateOrder::MonthNameShort as usize] += 1;
            return true;
        }
        let orders = DateOrder::ALL.into_iter().filter(|order| order.first().is_some());
        let count = orders.filter(|order| self.observe_in_order(text, *order, notation)).count();
        self.ambiguous_count += u64::from(count > 1);
        if count == 0 {
            return false;
        }
        self.year_first_count += u64::from(parse::fits_short_year_first(text));
        self.separators |= 1 << separator;
        let example = &mut self.numeric_examples[usize::from(text.contains(&b':'))];
        if example.len() < text.len() {
            *example = String::from_utf8_lossy(text).into_owned();
        }
        true
    }

    fn observe_in_order(&mut self, text: &[u8], order: DateOrder, notation: &Notation) -> bool {
        if let Some(days) = notation.date(text, order) {
            self.has_far |= i64::from(days).checked_mul(NANOS_PER_DAY).is_none();
            self.has_unzoned = true;
        } else if let Some(moment) = notation.moment(text, order) {
            self.observe_moment(moment, true);
        } else {
            return false;
        }
        self.order_counts[order as usize] += 1;
        true
    }

    fn observe_named(&mut self, text: &str) -> bool {
        let Some(date) = NamedDate::parse(text.as_bytes()) else { return false };
        self.observe_moment(date.moment(), date.has_time());
        self.order_counts[DateOrder::MonthName as usize] += u64::from(!date.has_short_year);
        self.order_counts[DateOrder::MonthNameShort as usize] += 1;
        self.example.get_or_insert_with(|| text.to_string());
        true
    }

    fn observe_moment(&mut self, moment: Moment, has_time: bool) {
        self.has_time |= has_time;
        self.has_zoned |= moment.zoned;
        self.has_unzoned |= !moment.zoned;
        self.has_far |= moment.in_unit(TimeUnit::Nanosecond).is_none();
        self.fraction_digits_max = self.fraction_digits_max.max(moment.fraction_digits);
    }

    pub(super) fn merge(&mut self, other: &DateEvidence) {
        self.count += other.count;
        self.typed_count += other.typed_count;
        for (count, more) in self.order_counts.iter_mut().zip(other.order_counts) {
            *count += more;
        }
        self.ambiguous_count += other.ambiguous_count;
        self.year_first_count += other.year_first_count;
        self.separators |= other.separators;
        for (example, other) in self.numeric_examples.iter_mut().zip(&other.numeric_examples) {
            if example.len() < other.len() {
                example.clone_from(other);
            }
        }
        self.has_time |= other.has_time;
        self.has_zoned |= other.has_zoned;
        self.has_unzoned |= other.has_unzoned;
        self.has_far |= other.has_far;
        self.fraction_digits_max = self.fraction_digits_max.max(other.fraction_digits_max);
        self.example = self.example.take().or_else(|| other.example.clone());
    }

    pub(super) fn separator(&self) -> Option<char> {
        let idx = self.separators.trailing_zeros() as usize;
        "./-".chars().nth(idx).filter(|_| self.separators.count_ones() == 1)
    }

    /// Whether as many values fit with the year first as in any other order.
    pub(super) fn fits_year_first(&self) -> bool {
        self.order_counts.iter().all(|count| *count <= self.year_first_count)
    }

    /// For each order that fits the most values, the options that select it.
    pub(super) fn format_options(&self) -> Vec<String> {
        let count = self.order_counts.into_iter().max().unwrap_or(0);
        let separator = self.separator().unwrap_or('/').to_string();
        let formats = [
            ("%d/%m/%Y", self.count_in(DateOrder::DayFirst)),
            ("%m/%d/%Y", self.count_in(DateOrder::MonthFirst)),
            ("%d/%m/%y", self.count_in(DateOrder::DayFirstShort)),
            ("%m/%d/%y", self.count_in(DateOrder::MonthFirstShort)),
            ("%y/%m/%d", self.year_first_count),
        ];
        let options_for = |format: &str| {
            let format = format.replace('/', &separator);
            let examples = self.numeric_examples.iter();
            let options = examples.filter_map(|example| parse::format_option(&format, example));
            options.collect::<Vec<_>>().join(", ")
        };
        let fitting = formats.into_iter().filter(|(_, fitting_count)| *fitting_count >= count);
        let options = fitting.map(|(format, _)| options_for(format));
        options.filter(|options| !options.is_empty()).collect()
    }

    /// How many values are dates in some reading.
    pub(super) fn total_count(&self) -> u64 {
        self.count + self.typed_count
    }

    /// Whether all values are like `1.2.10`.
    pub(super) fn may_be_versions(&self) -> bool {
        self.separator() == Some('.')
            && !self.has_time
            && self.numeric_examples[0].len() < "01.02.24".len()
    }

    /// How many values fit an order.
    pub(super) fn count_in(&self, order: DateOrder) -> u64 {
        self.order_counts[order as usize]
    }

    /// `None` if there are no dates, or if they contradict each other so that some could be misread.
    pub(super) fn reading(&self) -> Option<DateReading> {
        let count =
            self.order_counts.into_iter().max().filter(|count| count + self.typed_count > 0)?;
        let fits = |order: &DateOrder| self.count_in(*order) == count;
        let preferred =
            [DateOrder::Given, DateOrder::Iso, DateOrder::MonthName, DateOrder::MonthNameShort];
        let mut order =
            if count == 0 { Some(DateOrder::Iso) } else { preferred.into_iter().find(fits) };
        if order.is_none() {
            if self.separators.count_ones() > 1 || count < self.count && self.ambiguous_count > 0 {
                return None;
            }
            let mut fitting = DateOrder::ALL.into_iter().filter(fits);
            order = fitting.next().filter(|_| fitting.next().is_none() && !self.fits_year_first());
        }
        let has_nanos = self.fraction_digits_max > 6;
        let truncates_nanos = has_nanos && self.has_far;
        let unit =
            if has_nanos && !self.has_far { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
        let data_type = match self.has_time {
            true => DataType::Timestamp(unit, self.has_zoned.then(|| "UTC".into())),
            false => DataType::Date32,
        };
        let mixes_zones = self.has_zoned && self.has_unzoned;
        Some(DateReading {
            count: count + self.typed_count,
            order,
            data_type,
            mixes_zones,
            truncates_nanos,
        })
    }
}
