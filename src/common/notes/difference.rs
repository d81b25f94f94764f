//! Remarks on SQL that is valid here, but has another value than its author may expect from DuckDB.
//!
//! Stored views and macros depend on these meanings. Each remark names a spelling that avoids it,
//! and is given only where the statement can be affected. None is ever fatal.

use super::{NoteKind, Notes};

#[derive(Debug, Clone, Copy)]
pub enum Difference {
    AngleBracketEscape,
    ColumnNumbers,
    DecimalPrecision,
    JoinOrder,
    ListDistance,
    ListaggSeparator,
    RowWithNull,
    SimilarToPercent,
    TimeSpecifier,
    WildcardLike,
    WildcardSimilarTo,
}

impl Difference {
    pub fn remark(self, notes: &Notes) {
        notes.add(NoteKind::Difference, self.message());
    }

    fn message(self) -> &'static str {
        match self {
            Self::AngleBracketEscape => {
                "`\\<` and `\\>` match the characters < and >, which need no backslash; for a word \
                 boundary, write \\b"
            }
            Self::JoinOrder => {
                "a window without ORDER BY takes the rows of a join, IN or EXISTS in no particular \
                 order; add ORDER BY, or compute it in a subquery before the join"
            }
            Self::ColumnNumbers => {
                "`column1` is the first column of a file without a header, and in DuckDB the \
                 second; to name the columns: read_csv(..., names => ['a', 'b'])"
            }
            Self::DecimalPrecision => {
                "a precision such as {:.2} counts the decimal places of a DECIMAL, and in DuckDB \
                 its digits; write {:.2f} for places or {:.2g} for digits"
            }
            Self::ListDistance => {
                "`<=>` tests lists for equality, and in DuckDB is their cosine distance; write \
                 a IS NOT DISTINCT FROM b or list_cosine_distance(a, b)"
            }
            Self::ListaggSeparator => {
                "`listagg(x)` has no separator, and in DuckDB a comma; write listagg(x, '') or \
                 listagg(x, ',')"
            }
            Self::RowWithNull => {
                "a comparison of rows can be NULL if a field is NULL; to compare NULL as a value, \
                 as DuckDB does, write each row as row(a, b)"
            }
            Self::SimilarToPercent => {
                "`%` in SIMILAR TO is a wildcard, and in DuckDB a percent sign; add ESCAPE '\\' \
                 for the wildcard, or write regexp_full_match(x, pattern)"
            }
            Self::TimeSpecifier => {
                "%c, %n and %x of `strftime` are those of C; for DuckDB's, write %F %T, %9f and %F"
            }
            Self::WildcardLike => {
                "`* LIKE` ignores case, so it selects more columns than in DuckDB; write * ILIKE, \
                 or COLUMNS(c -> c LIKE 'a%') to respect case"
            }
            Self::WildcardSimilarTo => {
                "`* SIMILAR TO` matches parts of names, so it selects more columns than in DuckDB; \
                 for whole names, write '^(pattern)$'"
            }
        }
    }
}
