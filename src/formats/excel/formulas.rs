//! Recognizes the formulas that make a row a total.

use super::range::{CellRange, Position};

/// Whether a formula only adds up other cells of its own column, as `SUM(B2:B9)` and `B4+B7` do.
pub(super) fn adds_own_column(formula: &str, (_, column): Position) -> bool {
    let formula = formula.trim_start_matches(['=', '+']).to_ascii_uppercase();
    if formula.starts_with("SUBTOTAL(109,") && formula.ends_with("])") {
        // The total row of an Excel table refers to its column by name.
        return true;
    }
    let functions = ["SUM(", "SUBTOTAL(9,", "SUBTOTAL(109,"];
    let arguments = functions.iter().find_map(|it| formula.strip_prefix(it)?.strip_suffix(')'));
    let is_own = |term: &str| {
        // One cell alone would be a range without an end.
        let range = if term.contains(':') { term.to_string() } else { format!("{term}:{term}") };
        CellRange::parse(&range).is_some_and(|it| it.first().1 == column && it.last().1 == column)
    };
    (arguments.is_some() || formula.contains('+'))
        && arguments.unwrap_or(&formula).split([',', '+']).all(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sums_of_the_own_column_are_totals() {
        for formula in ["SUM(B2:B3)", "=sum($B$2:B3,B6)", "B4+B7", "SUBTOTAL(109,Costs[rent])"] {
            assert!(adds_own_column(formula, (8, 1)), "{formula}");
        }
        for formula in ["SUM(C9:F9)", "B8+1", "B8+A9", "B8", "SUM(Jan!B2:B3)", "SUM(B2:B3)/2", ""] {
            assert!(!adds_own_column(formula, (8, 1)), "{formula}");
        }
    }
}
