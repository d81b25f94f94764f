//! FILENAME_PATTERN: the names of the files of a write to a directory.
//!
//! Invariant: a new file never takes the name of an existing one, not even of one that its commit
//! removes, because both exist until the commit point.

use std::collections::HashMap;

use swath_common::error::{Error, ErrorCode, Result};
use uuid::Uuid;

use super::origins::{COMPACTED, PATCH};

const NUMBER: &str = "{i}";
const UUIDS: [&str; 3] = ["{uuid}", "{uuidv4}", "{uuidv7}"];

/// Generates the file names of one write.
#[derive(Debug, Clone)]
pub struct FilePattern {
    pattern: String,
    /// The next number for each directory.
    numbers: HashMap<String, usize>,
}

impl FilePattern {
    /// As in DuckDB, a pattern without a placeholder gets the number at its end.
    ///
    /// # Errors
    /// When readers would skip such files, or read their names as something else.
    pub fn parse(written: &str) -> Result<Self> {
        let example =
            UUIDS.iter().fold(written.replace(NUMBER, "0"), |name, it| name.replace(*it, "0"));
        let is_reserved = |it: char| it.is_control() || r"/\=*?#%[]{}".contains(it);
        let problem = if example.is_empty() || example.starts_with(['.', '_']) {
            "it cannot be empty or start with '.' or '_'".to_string()
        } else if let Some(part) = example
            .matches(is_reserved)
            .next()
            .or_else(|| [PATCH, COMPACTED].into_iter().find(|infix| example.contains(*infix)))
        {
            format!("it cannot contain '{part}'")
        } else {
            let end = if example == written { NUMBER } else { "" };
            return Ok(FilePattern { pattern: format!("{written}{end}"), numbers: HashMap::new() });
        };
        Err(Error::sql(format!("invalid FILENAME_PATTERN '{written}': {problem}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("examples: 'sales_{i}', 'sales_{uuid}'"))
    }

    /// Whether no two writes generate the same name.
    pub fn is_unique(&self) -> bool {
        UUIDS.iter().any(|placeholder| self.pattern.contains(*placeholder))
    }

    /// The next free name in a directory. `end` includes the extension.
    pub(super) fn next_name(
        &mut self,
        directory: &str,
        end: &str,
        is_taken: impl Fn(&str) -> bool,
    ) -> String {
        let mut stem = self.pattern.clone();
        for (placeholder, uuid) in
            UUIDS.into_iter().zip([Uuid::new_v4(), Uuid::new_v4(), Uuid::now_v7()])
        {
            stem = stem.replace(placeholder, &uuid.to_string());
        }
        let number = self.numbers.entry(directory.to_string()).or_default();
        loop {
            let name = stem.replace(NUMBER, &number.to_string()) + end;
            *number += 1;
            if self.pattern != stem || !is_taken(&name) {
                return name;
            }
        }
    }

    /// The number for which the pattern gives this stem.
    pub(super) fn number_in(&self, stem: &str) -> Option<u64> {
        let rest = stem.strip_prefix(self.pattern.split_once(NUMBER)?.0)?;
        let mut numbers = (1..=rest.len()).map_while(|len| rest.get(..len)?.parse::<u64>().ok());
        numbers.find(|number| self.pattern.replace(NUMBER, &number.to_string()) == stem)
    }
}
