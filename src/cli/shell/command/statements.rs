//! What `.help copy` and the like say about statements and clauses: the start of their sections in
//! the manual.
//!
//! Such a section has a heading of keywords, optionally `<!-- help: more words -->`, a `text` block
//! with the syntax, a paragraph, and an `sql` block with an example.

use std::fmt;

use super::help::wrap_after;

const PAGES: [(&str, &str); 2] = [
    ("docs/reference/select.md", include_str!("../../../../docs/reference/select.md")),
    ("docs/reference/statements.md", include_str!("../../../../docs/reference/statements.md")),
];

struct Section {
    page: &'static str,
    heading: &'static str,
    /// Words that find it besides those of the heading.
    other_names: &'static str,
    syntax: &'static str,
    summary: &'static str,
    example: &'static str,
}

/// Describes the statements and clauses that a name in lower case finds. `create` finds all that
/// start with it, and `view` finds CREATE VIEW. If one has exactly that name, the others are only
/// listed.
pub(super) fn describe_statements(name: &str) -> Vec<String> {
    let found = sections().filter(|section| section.is_found_by(name));
    let (exact, others): (Vec<Section>, Vec<Section>) =
        found.partition(|section| words(section.heading) == name);
    if exact.is_empty() {
        return others.iter().map(ToString::to_string).collect();
    }
    let mut parts: Vec<String> = exact.iter().map(ToString::to_string).collect();
    if !others.is_empty() {
        let headings: Vec<&str> = others.iter().map(|section| section.heading).collect();
        parts.push(format!("See also: {}\n", headings.join(", ")));
    }
    parts
}

fn sections() -> impl Iterator<Item = Section> {
    PAGES.into_iter().flat_map(|(page, text)| {
        text.split("\n## ").skip(1).filter_map(move |section| Section::parse(page, section))
    })
}

/// The words of a heading in lower case, without punctuation.
fn words(heading: &str) -> String {
    let words = heading.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ").to_lowercase()
}

impl Section {
    /// Returns `None` for a section that does not start with syntax.
    fn parse(page: &'static str, text: &'static str) -> Option<Section> {
        let (heading, rest) = text.split_once('\n')?;
        let (other_names, rest) = match rest.trim_start().strip_prefix("<!-- help:") {
            Some(comment) => comment.split_once("-->")?,
            None => ("", rest),
        };
        let (syntax, rest) = rest.trim_start().strip_prefix("```text")?.split_once("```")?;
        let (summary, rest) = rest.split_once("```")?;
        let (example, _) = rest.strip_prefix("sql")?.split_once('\n')?.1.split_once("```")?;
        Some(Section {
            page,
            heading: heading.trim(),
            other_names,
            syntax: syntax.trim(),
            summary: summary.trim(),
            example: example.trim(),
        })
    }

    fn is_found_by(&self, name: &str) -> bool {
        let names = format!(" {} {} ", words(self.heading), words(self.other_names));
        names.contains(&format!(" {name} "))
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.syntax)?;
        for line in wrap_after(2, self.summary) {
            writeln!(f, "  {line}")?;
        }
        writeln!(f, "  Example:")?;
        for line in self.example.lines() {
            writeln!(f, "    {line}")?;
        }
        writeln!(f, "  More in {}, under {}", self.page, self.heading)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_section_with_keywords_is_found_by_its_heading() {
        for (page, text) in PAGES {
            let headings = text.lines().filter_map(|line| line.strip_prefix("## "));
            let starts_with_keyword = |it: &&str| it.chars().take(2).all(char::is_uppercase);
            for heading in headings.filter(starts_with_keyword) {
                let help = describe_statements(&words(heading)).concat();
                assert!(help.contains(&format!("{page}, under {heading}\n")), "{heading}");
            }
        }
    }

    #[test]
    fn every_section_has_one_paragraph_and_a_valid_example() {
        for Section { heading, summary, example, .. } in sections() {
            assert!(!summary.is_empty() && !summary.contains("\n\n"), "{heading}: {summary}");
            assert!(!summary.contains("]("), "{heading}: a terminal cannot show a link");
            swath_sql::parser::parse(example).expect(example);
        }
    }

    #[test]
    fn a_word_finds_all_its_sections_unless_one_has_that_name() {
        assert!(describe_statements("create").len() > 5);
        assert_eq!(describe_statements("rollback").len(), 1);
        assert!(describe_statements("piv").is_empty());
        let join = describe_statements("join");
        assert_eq!(join.len(), 2);
        assert!(join[1].starts_with("See also: ") && join[1].contains("ASOF JOIN"), "{}", join[1]);
    }
}
