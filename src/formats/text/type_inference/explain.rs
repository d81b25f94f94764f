//! Explanations of type inference, for notes and for `sniff`.

use datafusion::arrow::datatypes::DataType;
use swath_common::units::{format_counted, quote_literal};
use swath_common::values::parse::Features;

use super::{Ambiguity, Decision, Evidence, SpellingRisk, VALUES_PER_EXCEPTION};

impl Evidence {
    /// Why the column is VARCHAR although all but a few of its values look like numbers.
    pub fn ambiguity(&self) -> Option<Ambiguity> {
        self.numbers.reading().filter(|found| found.tally.count >= self.majority_count())?.ambiguity
    }

    /// A value that shows how the numbers are written, unless they are all plain.
    pub fn number_example(&self) -> Option<&str> {
        self.numbers.example()
    }

    /// Whether the periods that were read as decimal points may as well be thousands separators.
    pub fn may_have_thousands_periods(&self) -> bool {
        self.numbers.may_have_thousands_periods()
    }

    /// The separator of dates that do not start with the year, if they all have the same one.
    pub fn date_separator(&self) -> Option<char> {
        self.dates.separator()
    }

    /// Whether dates with two-digit years may also start with the year.
    pub fn may_start_with_year(&self) -> bool {
        self.dates.fits_year_first()
    }

    /// For dates in an ambiguous order: the options that select each order that fits.
    pub fn date_format_options(&self) -> Vec<String> {
        self.dates.format_options()
    }

    /// The first value such as `="007"`, which makes a spreadsheet keep a string.
    pub fn text_formula(&self) -> Option<&str> {
        self.text_formula.as_deref()
    }

    /// Whether some numbers have neither a unit nor another special notation.
    pub fn has_plain_numbers(&self) -> bool {
        self.numbers.has_plain_numbers()
    }

    /// The few words that make a column of numbers or dates VARCHAR.
    pub fn words_among_others(&self) -> &[String] {
        let other_count = self.number_count().max(self.date_count());
        let word_count = self.value_count - other_count;
        // Statistical tables have many cells such as `–` or `...` where a value is missing.
        let are_symbols = self.words.iter().all(|word| !word.contains(char::is_alphanumeric));
        if other_count >= word_count * VALUES_PER_EXCEPTION || are_symbols && other_count > 0 {
            &self.words
        } else {
            &[]
        }
    }

    /// What the column holds besides [`Evidence::words_among_others`].
    pub fn others(&self) -> &'static str {
        if self.date_count() > self.number_count() { "dates" } else { "numbers" }
    }

    fn number_count(&self) -> u64 {
        let reading = self.numbers.reading().filter(|reading| reading.ambiguity.is_none());
        reading.map_or(0, |reading| reading.tally.count)
    }

    fn date_count(&self) -> u64 {
        self.dates.reading().map_or(0, |reading| reading.count)
    }

    /// Names the notation that a decision converts from: "a decimal comma, as in '1,5'".
    pub fn describe_notation(&self, decision: &Decision) -> Option<String> {
        let with_example = |notation: String, example: Option<&str>| {
            Some(format!("{notation}, as in {}", quote_literal(example?)))
        };
        if decision.conversion.boolean_letters {
            return Some("'t' for true and 'f' for false".to_string());
        }
        if decision.order.has_month_names() {
            return with_example("month names".to_string(), self.dates.example.as_deref());
        }
        let (format, reading) = (decision.conversion.number.as_ref()?, self.numbers.reading()?);
        let has = |features| reading.tally.features.has_any(features);
        let has_groups = has(Features::LONE_GROUP | Features::CLEAR_GROUPS);
        let currency = format.currency.as_ref().map(|sign| format!("the currency {sign}"));
        let parts = [
            (currency.is_some(), currency.as_deref().unwrap_or_default()),
            (format.decimal == b',' && has(Features::FRACTION), "decimal commas"),
            (format.decimal == b',' && has_groups, "periods as thousands separators"),
            (format.decimal == b'.' && has_groups, "commas as thousands separators"),
            (has(Features::SPACED_GROUPS), "thousands separators"),
            (has(Features::PARENTHESES), "negative numbers in parentheses"),
            (has(Features::TRAILING_MINUS), "trailing minus signs"),
        ];
        let parts: Vec<&str> = parts.iter().filter(|part| part.0).map(|part| part.1).collect();
        let notation = match &parts[..] {
            [] => "formatted numbers".to_string(),
            [only] => (*only).to_string(),
            [others @ .., last] => format!("{} and {last}", others.join(", ")),
        };
        if !reading.follows_hints {
            return with_example(notation, self.number_example());
        }
        let described = with_example(notation, self.number_example())?;
        let other = if format.decimal == b',' { "thousands" } else { "decimal" };
        Some(format!(
            "{described}, judging by the other columns; for the other reading: {other} => ','"
        ))
    }

    /// What has led to the decision, in a few words.
    pub fn why(&self) -> String {
        let decision = self.decide();
        let values = format_counted(self.value_count, "value");
        if self.is_empty() {
            return "has no values".to_string();
        }
        if decision.ambiguous_order {
            return match self.may_start_with_year() {
                true => "has dates that could start or end with the year".to_string(),
                false => "has dates that could be day-first or month-first".to_string(),
            };
        }
        if let Some(SpellingRisk::Collision(example, _) | SpellingRisk::LikelyCollision(example)) =
            self.spelling_risk()
        {
            return format!(
                "has quoted values such as {}, which may be codes",
                quote_literal(example)
            );
        }
        if decision.data_type != DataType::Utf8View {
            let first = decision.order.first().map(|first| format!("the {first} first"));
            return match self.describe_notation(&decision).or(first) {
                Some(notation) => format!("has {values} of the inferred type, with {notation}"),
                None => format!("has {values} of the inferred type"),
            };
        }
        match (self.reading_of_all_numbers().map(|reading| reading.ambiguity), self.words.first()) {
            (Some(None), _) => "has too many digits for a numeric type".to_string(),
            (Some(Some(ambiguity)), _) if ambiguity != Ambiguity::Identifier => {
                let example = quote_literal(self.number_example().unwrap_or_default());
                format!("has values such as {example}, which have more than one reading")
            }
            (_, Some(word)) => format!("contains {}", quote_literal(word)),
            (_, None) => format!("has {values} that only VARCHAR preserves exactly"),
        }
    }
}
