//! Chooses the columns of a table and their widths, so that it fits the width of a terminal.

/// The widths that a column can have.
#[derive(Debug, Clone, Copy)]
pub(super) struct Widths {
    /// That of its longest value, name or type.
    pub natural: usize,
    /// That of its longest value.
    pub value: usize,
    pub minimum: usize,
}

/// What a table shows at one position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    Column {
        index: usize,
        width: usize,
    },
    /// The mark of the omitted columns.
    Omitted,
}

/// What becomes of a value that is wider than its column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Overflow {
    Wrap,
    Truncate,
}

/// The spaces and the separator of each column.
const PADDING: usize = 3;

/// The width of a table with columns of these widths, borders included.
fn table_width(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + PADDING).sum::<usize>() + 1
}

fn narrowest(columns: &[Widths], indices: &[usize]) -> usize {
    table_width(indices.iter().map(|idx| columns[*idx].minimum))
}

/// All columns with their natural widths.
pub(super) fn unlimited(columns: &[Widths]) -> Vec<Slot> {
    let slots = columns.iter().enumerate();
    slots.map(|(index, column)| Slot::Column { index, width: column.natural }).collect()
}

/// Divides the available width among some columns. Wrapped columns get it in proportion to their
/// values, which gives the fewest lines, and truncated ones in equal parts. Long names come last.
fn distribute(
    columns: &[Widths],
    indices: &[usize],
    available: usize,
    overflow: Overflow,
) -> Vec<Slot> {
    let mut widths = Vec::from_iter(indices.iter().map(|idx| columns[*idx].minimum));
    for _ in narrowest(columns, indices)..available {
        let natural = |at: usize| columns[indices[at]].natural;
        let need = |at: &usize| match overflow {
            Overflow::Wrap => natural(*at) as f64 / widths[*at] as f64,
            Overflow::Truncate => -(widths[*at] as f64),
        };
        let narrow = (0..widths.len()).filter(|at| widths[*at] < natural(*at));
        let cuts_values = |at: &usize| widths[*at] < columns[indices[*at]].value;
        let neediest = narrow.max_by(|one, other| {
            cuts_values(one).cmp(&cuts_values(other)).then(need(one).total_cmp(&need(other)))
        });
        let Some(at) = neediest else { break };
        widths[at] += 1;
    }
    indices.iter().zip(widths).map(|(&index, width)| Slot::Column { index, width }).collect()
}

/// As many of the first and the last columns as fit, for values that are truncated. `front_count`
/// says how many of a number of columns are first ones.
pub(super) fn omit(
    columns: &[Widths],
    available: usize,
    front_count: impl Fn(usize) -> usize,
) -> Vec<Slot> {
    let all = Vec::from_iter(0..columns.len());
    if all.len() == 1 || narrowest(columns, &all) <= available {
        return distribute(columns, &all, available, Overflow::Truncate);
    }
    let available = available.saturating_sub(1 + PADDING);
    let ends = |count: usize| {
        let front = front_count(count);
        [&all[..front], &all[all.len() - (count - front)..]].concat()
    };
    let fitting = (2..all.len()).take_while(|count| narrowest(columns, &ends(*count)) <= available);
    let count = fitting.last().unwrap_or(1);
    let mut slots = distribute(columns, &ends(count), available, Overflow::Truncate);
    slots.insert(front_count(count), Slot::Omitted);
    slots
}

/// Divides all columns into bands that each fit, for values that wrap. With `has_key`, each band
/// starts with the first column, which identifies the rows.
pub(super) fn bands(columns: &[Widths], available: usize, has_key: bool) -> Vec<Vec<Slot>> {
    let has_key = has_key && columns[0].minimum <= available / 3;
    let mut bands = vec![vec![0]];
    for index in 1..columns.len() {
        let band = bands.last_mut().expect("there is a first band");
        band.push(index);
        if narrowest(columns, band) > available && band.len() > 1 + usize::from(has_key) {
            band.pop();
            bands.push(if has_key { vec![0, index] } else { vec![index] });
        }
    }
    bands.iter().map(|band| distribute(columns, band, available, Overflow::Wrap)).collect()
}
