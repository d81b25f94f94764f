//! Hints to read a file with other options. A reader knows only its file, so the options stay data
//! until the location of the statement is known.

use serde::{Deserialize, Serialize};

use super::Error;
use crate::secrets::mask_url_secrets;
use crate::units::quote_literal;

/// Which files of a location the options of a hint may be applied to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Suits {
    /// They change nothing in a file that lacks the problem.
    AllFiles,
    /// They would misread other files, as `skip` does.
    OneFile,
}

/// Options for a table function that would read a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadHint {
    /// Such as `to skip such rows`.
    purpose: String,
    function: String,
    file: String,
    /// Each name with its value as SQL.
    options: Vec<(String, String)>,
    suits: Suits,
}

/// How a statement reads a dataset.
#[derive(Debug, Clone, Copy)]
pub struct ReadCall<'a> {
    /// Its paths, globs or URLs.
    pub locations: &'a [String],
    /// Each name in lower case, with its value as SQL.
    pub options: &'a [(String, String)],
    /// The number of files that they match.
    pub file_count: usize,
}

impl ReadHint {
    /// A hint without options.
    pub fn new(purpose: impl Into<String>, function: &str, file: &str, suits: Suits) -> Self {
        let purpose = purpose.into();
        let options = Vec::new();
        ReadHint { purpose, function: function.into(), file: file.into(), options, suits }
    }

    /// Adds an option, whose value is SQL.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        self.options.push((name.to_string(), value.to_string()));
        self
    }

    /// The hint as a call that has the statement's locations and keeps its other options.
    fn format(&self, call: ReadCall<'_>) -> String {
        let ReadHint { purpose, function, .. } = self;
        let format_option = |(name, value): &(String, String)| format!("{name} => {value}");
        if self.suits == Suits::OneFile && call.file_count > 1 {
            let options = Vec::from_iter(self.options.iter().map(format_option)).join(", ");
            let with = if options.is_empty() { function } else { &options };
            return format!("{purpose}: read this file separately, with {with}");
        }
        let locations = Vec::from_iter(call.locations.iter().map(|it| quote_literal(it)));
        let location = match &locations[..] {
            [only] => only.clone(),
            _ => format!("[{}]", locations.join(", ")),
        };
        let is_replaced = |name: &String| self.options.iter().any(|(own, _)| own == name);
        let kept = call.options.iter().filter(|(name, _)| !is_replaced(name));
        let options = kept.chain(&self.options).map(format_option);
        let arguments = Vec::from_iter([location].into_iter().chain(options));
        format!("{purpose}: {function}({})", arguments.join(", "))
    }
}

impl Error {
    /// Adds a hint that reads the file alone, until [`Error::for_call`] knows better.
    #[must_use]
    #[doc(hidden)]
    pub fn read_hint(mut self, hint: ReadHint) -> Self {
        let locations = std::slice::from_ref(&hint.file);
        let text = hint.format(ReadCall { locations, options: &[], file_count: 1 });
        let position = self.hints().len();
        self.inner_mut().read_hints.push((position, hint));
        self.hint(text)
    }

    /// The file that its read hints are about, if it has any.
    #[doc(hidden)]
    pub fn hinted_file(&self) -> Option<&str> {
        self.0.read_hints.first().map(|(_, hint)| hint.file.as_str())
    }

    /// Words the read hints for the call that has found the file.
    #[must_use]
    #[doc(hidden)]
    pub fn for_call(mut self, call: ReadCall<'_>) -> Self {
        let inner = self.inner_mut();
        for (position, hint) in std::mem::take(&mut inner.read_hints) {
            inner.hints[position] = mask_url_secrets(hint.format(call));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_keeps_the_location_and_the_other_options() {
        let locations = ["t".to_string()];
        let options = [("delim", "';'"), ("skip", "2")].map(|(a, b)| (a.into(), b.into()));
        for (suits, file_count, expected) in [
            (Suits::AllFiles, 9, "fix: read_csv('t', delim => ';', skip => 1)"),
            (Suits::OneFile, 1, "fix: read_csv('t', delim => ';', skip => 1)"),
            (Suits::OneFile, 9, "fix: read this file separately, with skip => 1"),
        ] {
            let hint = ReadHint::new("fix", "read_csv", "t/2.csv", suits).with("skip", 1);
            let error = Error::data("bad").hint("other").read_hint(hint);
            assert_eq!(error.hints()[1], "fix: read_csv('t/2.csv', skip => 1)");
            let call = ReadCall { locations: &locations, options: &options, file_count };
            assert_eq!(error.for_call(call).hints(), ["other", expected]);
        }
    }
}
