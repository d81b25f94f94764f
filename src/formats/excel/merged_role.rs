//! Decides whether the values that are merged across rows in a column are labels or amounts.
//!
//! Strings, dates and codes are labels. For numbers, the evidence is the name of the column, then
//! the values and the position of the column.

use swath_common::values::parse::{FormattedNumber, Notation, has_leading_zero};

use super::SheetLayout;
use super::cells::{Cell, Kind};
use super::sheet::Sheet;

/// The last word in the name of a column of labels.
const LABEL_WORDS: &str = "id no nr num number code key zip year quarter month week day date period \
    order invoice account customer store room floor team group class grade level department center";
/// Words in the name of a column of amounts.
const AMOUNT_WORDS: &str = "amount total subtotal sum budget cost costs fee fees shipping freight tax \
    sales revenue income profit spend expenses rent salary bonus paid payment balance value count \
    quantity qty units hours days weight volume points target";
/// Words for what is paid for each unit, or once for all rows.
const RATE_WORDS: &str = "price rate unit discount";
/// What follows these words does not say what a column holds, as in `Sales per year`.
const QUALIFIERS: &str = "per by in for this last next";

/// What a merged value means for the rows that it spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It holds for each of them.
    Label,
    /// It counts once.
    Amount,
    Unclear,
}

/// The role of the merged `values` of a column of the sheet.
pub(super) fn find_role(
    sheet: &Sheet,
    layout: &SheetLayout,
    column: u32,
    name: &str,
    values: &[Cell],
) -> Role {
    let numbers: Vec<&Cell> = values.iter().filter(|cell| is_number(sheet, cell)).collect();
    if numbers.is_empty() {
        return Role::Label;
    }
    if let Some(role) = find_role_by_name(name) {
        return role;
    }
    if numbers.len() * 2 < values.len() {
        return Role::Label;
    }
    let is_first = column == layout.columns.start;
    let integers: Option<Vec<u32>> =
        numbers.iter().map(|cell| sheet.strings.text(cell).parse().ok()).collect();
    let is_rate = numbers
        .iter()
        .any(|cell| cell.kind == Kind::Percent || sheet.strings.text(cell).contains('%'));
    let integers = match integers {
        _ if is_rate => return Role::Unclear,
        Some(integers) => integers,
        None if is_first => return Role::Unclear,
        None => return Role::Amount,
    };
    // Labels come before the amounts of a row.
    let row = layout.rows.first().map_or(0, |run| run.start);
    let mut cells = sheet.cells_in_rows(row, row).iter();
    let is_among_labels = cells.any(|cell| cell.position.1 > column && sheet.is_name(cell));
    let are_years = numbers.iter().all(|cell| sheet.year(cell).is_some());
    let are_consecutive = integers.len() > 1
        && integers.windows(2).all(|pair| pair[0].checked_add(1) == Some(pair[1]));
    let are_round = integers.iter().all(|number| number.is_multiple_of(5));
    if is_first || is_among_labels && (are_years || are_consecutive) {
        Role::Label
    } else if are_round && !are_years && !is_among_labels {
        Role::Amount
    } else {
        Role::Unclear
    }
}

/// Whether a cell can be added up.
fn is_number(sheet: &Sheet, cell: &Cell) -> bool {
    match cell.kind {
        Kind::Number | Kind::Percent | Kind::Duration => true,
        Kind::Padded | Kind::Boolean | Kind::Date | Kind::Time => false,
        Kind::Text => {
            let text = sheet.strings.text(cell).trim();
            let notation = Notation::default();
            let Some(number) = FormattedNumber::parse(text, &notation) else { return false };
            let reading = number.read(b'.', &notation).or_else(|| number.read(b',', &notation));
            reading.is_some() && !has_leading_zero(text.as_bytes())
        }
    }
}

fn find_role_by_name(name: &str) -> Option<Role> {
    let is_in = |list: &str, word: &str| list.split(' ').any(|listed| listed == word);
    let text = separate_words(name);
    let words: Vec<&str> =
        text.split_whitespace().take_while(|word| !is_in(QUALIFIERS, word)).collect();
    let has_word = |list: &str| words.iter().any(|word| is_in(list, word));
    if is_in(LABEL_WORDS, words.last()?) {
        Some(Role::Label)
    } else if has_word(RATE_WORDS) && !has_word("total") {
        Some(Role::Unclear)
    } else if has_word(AMOUNT_WORDS) || matches!(words[..], ["number" | "no", "of", ..]) {
        Some(Role::Amount)
    } else {
        None
    }
}

/// A name in lower case, with spaces between its words: `OrderID` becomes `order id`.
fn separate_words(name: &str) -> String {
    let mut text = String::new();
    let mut follows_lower_case = false;
    for character in name.chars() {
        if !character.is_alphanumeric() || follows_lower_case && character.is_uppercase() {
            text.push(' ');
        }
        if character.is_alphanumeric() {
            text.extend(character.to_lowercase());
        }
        follows_lower_case = character.is_lowercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_column_shows_its_role() {
        let cases = [
            ("OrderID", Some(Role::Label)),
            ("Cost center", Some(Role::Label)),
            ("fiscal_year", Some(Role::Label)),
            ("Order total", Some(Role::Amount)),
            ("Sales per year", Some(Role::Amount)),
            ("Number of seats", Some(Role::Amount)),
            ("Total price", Some(Role::Amount)),
            ("Unit cost", Some(Role::Unclear)),
            ("Last year", None),
            ("x", None),
        ];
        for (name, expected) in cases {
            assert_eq!(find_role_by_name(name), expected, "{name}");
        }
    }
}
