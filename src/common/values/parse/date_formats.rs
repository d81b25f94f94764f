//! Suggestions for `dateformat` and `timestampformat`. Each is tried on a value before it is given.

use super::datetime::formatted_moment;

const TIMES: [&str; 8] = [
    "",
    " %H:%M",
    " %H:%M:%S",
    " %H:%M:%S%.f",
    " %I:%M %p",
    " %I:%M:%S%.f %p",
    "T%H:%M",
    "T%H:%M:%S%.f",
];

/// The option that reads a date or a timestamp whose date has this format.
pub fn format_option(date_format: &str, example: &str) -> Option<String> {
    let formats = ["", "%#z"].map(|zone| TIMES.map(|time| format!("{date_format}{time}{zone}")));
    let fits = |format: &&String| formatted_moment(example.trim().as_bytes(), format).is_some();
    let format = formats.iter().flatten().find(fits)?;
    let option = if format == date_format { "dateformat" } else { "timestampformat" };
    Some(format!("{option} => '{format}'"))
}

/// The usual formats that read a value, as alternative options.
pub fn format_options(example: &str) -> Option<String> {
    const DATES: [&str; 8] = [
        "%d/%m/%Y", "%m/%d/%Y", "%Y/%m/%d", "%d/%m/%y", "%m/%d/%y", "%y/%m/%d", "%d/%b/%Y",
        "%d/%b/%y",
    ];
    let separator = example.trim().chars().find(|c| !c.is_ascii_digit());
    let separator = separator.filter(|c| "/.- ".contains(*c)).map(String::from).unwrap_or_default();
    let options = DATES.map(|date| format_option(&date.replace('/', &separator), example));
    let options: Vec<String> = options.into_iter().flatten().collect();
    (!options.is_empty()).then(|| options.join(" or "))
}
