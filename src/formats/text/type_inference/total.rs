//! The total of a column as evidence of its notation: `21.305` and `950` add up to `22.255` only if
//! the period separates thousands, and to `971.305` only if it is a decimal point.

use swath_common::values::parse::is_null_word;

use super::Evidence;

impl Evidence {
    /// Whether all values are numbers, whose periods a total could explain.
    pub(crate) fn has_open_periods(&self) -> bool {
        self.numbers.allows_thousands_periods() && self.numbers.count() == self.value_count
    }

    /// Settles what the periods mean, if `total` is the sum of all `values` in just one reading.
    pub(crate) fn observe_total<'a>(&mut self, values: impl Iterator<Item = &'a str>, total: &str) {
        let Some(total) = parse_readings(total) else { return };
        let mut sums = [0; 2];
        for value in values.filter(|value| !is_null_word(value)) {
            let Some(readings) = parse_readings(value) else { return };
            sums[0] += readings[0];
            sums[1] += readings[1];
        }
        match [sums[0] == total[0], sums[1] == total[1]] {
            [true, false] => {
                // The total counts as a value that has no other reading.
                self.numbers.add_proof(b',', true);
                self.value_count += 1;
            }
            [false, true] => self.numbers.hints.decimal_point = true,
            _ => {}
        }
    }
}

/// The value if periods separate thousands, and its thousandths if they are decimal points.
fn parse_readings(text: &str) -> Option<[i128; 2]> {
    if !text.split('.').skip(1).all(|group| group.len() == 3) {
        return None;
    }
    let digits = i128::from(text.replace('.', "").parse::<i64>().ok()?);
    Some([digits, if text.contains('.') { digits } else { digits * 1000 }])
}
