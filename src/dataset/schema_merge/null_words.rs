//! Notes on words that stand for NULL: those that keep a column from having a type, and those
//! that are NULL in one column and a string in another.
//!
//! `nullstr` replaces the default words in all columns, so every hint lists those in use as well.

use std::collections::{BTreeSet, HashSet};

use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::DUMP_NULL;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::table_words::is_missing;

use super::column::Column;
use super::shown_names;
use crate::options::ReadOptions;

/// The merged columns of a dataset, each with the way in which it is read.
pub(super) struct NullWordNotes<'a> {
    pub(super) columns: Vec<(&'a Column, &'a ColumnSpec)>,
    pub(super) options: &'a ReadOptions,
    pub(super) notes: &'a Notes,
}

impl<'a> NullWordNotes<'a> {
    /// The words that are read as NULL in some column.
    fn words_in_use(&self) -> BTreeSet<&'a str> {
        let options: &'a ReadOptions = self.options;
        let given = options.format.csv.null_words.iter().flatten();
        let mut words: BTreeSet<&'a str> = given.map(String::as_str).collect();
        for &(column, spec) in &self.columns {
            let is_null = |word: &&str| !spec.data_type.is_string() || *word == DUMP_NULL;
            words.extend(column.evidence.null_words().filter(is_null));
        }
        words
    }

    /// The option that makes these words NULL as well.
    fn nullstr_option(&self, more: impl IntoIterator<Item = &'a str>) -> String {
        let mut words = self.words_in_use();
        words.extend(more);
        let words: Vec<String> = words.into_iter().map(quote_literal).collect();
        match &words[..] {
            [only] => format!("nullstr => {only}"),
            all => format!("nullstr => [{}]", all.join(", ")),
        }
    }

    /// Whether `nullstr` could erase real values, in a VARCHAR column other than those named.
    fn may_be_values(&self, words: &[&str], names: &[&str]) -> bool {
        let names: HashSet<&str> = names.iter().copied().collect();
        words.iter().any(|word| word.contains(char::is_alphanumeric) && !is_missing(word))
            && self.columns.iter().any(|(column, spec)| {
                spec.data_type.is_string() && !names.contains(column.name.as_str())
            })
    }

    /// The option that gives these columns the type of most of their values.
    fn types_option(&self, names: &[&str]) -> Option<String> {
        let names: HashSet<&str> = names.iter().copied().collect();
        let named = self.columns.iter().filter(|(column, _)| names.contains(column.name.as_str()));
        let entries = named.map(|(column, spec)| {
            let type_name = sql_type_name(&spec.majority.as_ref()?.data_type);
            Some(format!("{}: '{type_name}'", quote_literal(&column.name)))
        });
        Some(format!("types => {{{}}}", entries.collect::<Option<Vec<_>>>()?.join(", ")))
    }

    /// Reports which VARCHAR columns keep words such as `NA`, if other columns read them as NULL.
    pub(super) fn report_kept_words(&self) {
        if self.options.format.csv.null_words.is_some() {
            return;
        }
        let is_word = |word: &&str| *word != DUMP_NULL && !word.trim().is_empty();
        let in_use: Vec<&str> = self.words_in_use().into_iter().filter(is_word).collect();
        // Among strings, a dash or a period has many other meanings.
        let is_similar = |word: &&str| {
            in_use.contains(word) || !in_use.is_empty() && !matches!(word.trim(), "-" | ".")
        };
        let (mut names, mut kept) = (Vec::new(), BTreeSet::new());
        for &(column, spec) in &self.columns {
            let mut words =
                column.evidence.null_words().filter(is_word).filter(is_similar).peekable();
            if spec.data_type.is_string() && spec.guessed && words.peek().is_some() {
                names.push(column.name.as_str());
                kept.extend(words);
            }
        }
        let Some(word) = kept.first().copied() else { return };
        let message = format!(
            "{} is NULL only in columns that are not VARCHAR, and stays a string in {}; to read it \
             as NULL everywhere: {}",
            quote_literal(word),
            shown_names(names.iter().copied()),
            self.nullstr_option(kept)
        );
        self.notes.add_file_note(&FileNote::new(NoteKind::NullWord, message).about(names));
    }

    /// Reports the few words that keep columns of numbers or dates from having their type.
    pub(super) fn report_stray_words(&self) {
        const WORDS_SHOWN_MAX: usize = 3;
        let (mut names, mut words) = (Vec::new(), Vec::new());
        let (mut others, mut null_words) = (BTreeSet::new(), Vec::new());
        for &(column, spec) in &self.columns {
            let among = column.evidence.words_among_others();
            if spec.guessed && !column.has_mismatches && !among.is_empty() {
                names.push(column.name.as_str());
                others.insert(column.evidence.others());
                null_words.extend(column.evidence.null_words());
                for word in among.iter().map(String::as_str) {
                    if words.len() <= WORDS_SHOWN_MAX && !words.contains(&word) {
                        words.push(word);
                    }
                }
            }
        }
        let (Some(name), Some(word)) = (names.first(), words.first()) else { return };
        let shown: Vec<_> =
            words.iter().take(WORDS_SHOWN_MAX).map(|word| quote_literal(word)).collect();
        let cure = if name == word {
            format!(
                " (possibly a repeated header); to skip it: WHERE \"{name}\" IS DISTINCT FROM {}",
                quote_literal(word)
            )
        } else if words.len() > WORDS_SHOWN_MAX {
            " and others".to_string()
        } else if let Some(types) =
            self.types_option(&names).filter(|_| self.may_be_values(&words, &names))
        {
            format!("; to read such values as NULL: {types}, on_error => 'null'")
        } else {
            let option = self.nullstr_option(words.iter().copied().chain(null_words));
            format!("; {option} reads {} as NULL", if words.len() > 1 { "them" } else { "it" })
        };
        let (hold, are) = if names.len() == 1 { ("contains", "is") } else { ("contain", "are") };
        let message = format!(
            "{} {hold} {} but {are} read as VARCHAR because of {}{cure}",
            shown_names(names.iter().copied()),
            others.into_iter().collect::<Vec<_>>().join(" or "),
            shown.join(", ")
        );
        let note = FileNote::tagged(NoteKind::Widened, NoteTag::ReadAsString, message);
        self.notes.add_file_note(&note.about(names));
    }
}
