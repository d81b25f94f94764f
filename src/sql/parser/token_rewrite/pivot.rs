//! Token rewrites of the `PIVOT` and `UNPIVOT` statements of DuckDB into the table operators that
//! the parser accepts. `sql/binder/pivot.rs` expands those.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{GROUP_BY, PIVOT_VALUE, TokenRewriter, UNPIVOTED};

impl TokenRewriter<'_> {
    /// Whether the query ends that a PIVOT or UNPIVOT is.
    fn ends_pivot(&self, at: usize) -> bool {
        self.is_any(at, &["order", "limit", "union", "intersect", "except"])
            || self.is(at, "offset") && matches!(self.token(at + 1), Some(Token::Number(..)))
            || matches!(self.token(at), Some(Token::SemiColon))
    }

    /// PIVOT source ON key [IN (...)] [USING aggregates] [GROUP BY columns]
    pub(super) fn rewrite_pivot(&mut self, at: usize, end: usize) -> Option<usize> {
        let on = self.find(at + 1, end, |own, at| own.is(at, "on"));
        if on == end || on == at + 1 {
            return None;
        }
        let using = self
            .find(on + 1, end, |own, at| own.is_any(at, &["using", "group"]) || own.ends_pivot(at));
        let group = match self.is(using, "using") {
            true => self.find(using + 1, end, |own, at| own.is(at, "group") || own.ends_pivot(at)),
            false => using,
        };
        let last = match self.is(group, "group") && self.is(group + 1, "by") {
            true => self.find(group + 2, end, Self::ends_pivot),
            false => group,
        };
        let within = self.find(on + 1, using, |own, at| own.is(at, "in"));
        self.add(" SELECT * FROM (SELECT * FROM");
        self.write(at + 1, on);
        self.add(") PIVOT (");
        if self.is(using, "using") {
            self.pivot_values(using + 1, group);
        } else {
            self.add("count(*)");
        }
        if last > group {
            self.add(&format!(", {GROUP_BY}("));
            self.write(group + 2, last);
            self.add(")");
        }
        self.add(" FOR");
        let comma = self.find(on + 1, within, |own, at| own.token(at) == Some(&Token::Comma));
        let brackets = if comma < within { [" (", ")"] } else { ["", ""] };
        self.add(brackets[0]);
        self.write(on + 1, within);
        self.add(brackets[1]);
        if within < using {
            self.write(within, using);
        } else {
            self.add(" IN (ANY)");
        }
        self.add(")");
        Some(last)
    }

    /// `PIVOT source [USING aggregates] [GROUP BY columns]`, which is a plain aggregation.
    pub(super) fn rewrite_pivot_without_on(&mut self, at: usize, end: usize) -> Option<usize> {
        let last = self.find(at + 1, end, |own, at| own.is(at, "on") || own.ends_pivot(at));
        let group = self.find(at + 1, last, |own, at| own.is(at, "group") && own.is(at + 1, "by"));
        let using = self.find_back(group, at + 1, |at| self.is(at, "using")).unwrap_or(group);
        if self.is(last, "on") || using == last || using == at + 1 || using + 1 == group {
            return None;
        }
        self.add(" SELECT ");
        if group < last {
            self.write(group + 2, last);
            if self.token(last - 1) != Some(&Token::Comma) {
                self.add(", ");
            }
        }
        if using < group {
            self.write(using + 1, group);
        }
        self.add(" FROM ");
        self.write(at + 1, using);
        self.add(" ");
        self.write(group, last);
        Some(last)
    }

    /// The contents of `t PIVOT (aggregates FOR ..)` with a trailing comma or a GROUP BY.
    pub(super) fn rewrite_pivot_operator(&mut self, at: usize, end: usize) -> Option<usize> {
        if self.token(at) != Some(&Token::LParen) || !self.is(at.checked_sub(1)?, "pivot") {
            return None;
        }
        let close = self.closing(at, end)?;
        let key = self.find(at + 1, close, |own, at| own.is(at, "for"));
        let group = self.find(key, close, |own, at| own.is(at, "group") && own.is(at + 1, "by"));
        let has_comma = self.token(key - 1) == Some(&Token::Comma);
        if key == close || group == close && !has_comma {
            return None;
        }
        self.copy(at);
        self.write(at + 1, key - usize::from(has_comma));
        if group < close {
            self.add(&format!(", {GROUP_BY}("));
            self.write(group + 2, close);
            self.add(")");
        }
        self.add(" ");
        self.write(key, group);
        self.copy(close);
        Some(close + 1)
    }

    /// What stands behind USING; the parser takes nothing but calls there.
    fn pivot_values(&mut self, mut at: usize, end: usize) {
        while at < end {
            let comma = self.find(at, end, |own, at| own.token(at) == Some(&Token::Comma));
            let alias = self.find(at, comma, |own, at| own.is(at, "as"));
            let is_operator = |own: &Self, at| {
                !matches!(
                    own.token(at),
                    Some(Token::Word(_) | Token::SingleQuotedString(_) | Token::LParen)
                )
            };
            if self.is_open(at)
                || self.is_any(at, &["case", "cast", "try_cast"])
                || self.find(at, alias, is_operator) < alias
            {
                self.add(&format!(" {PIVOT_VALUE}("));
                self.write(at, alias);
                self.add(") ");
                at = alias;
            }
            self.write(at, comma);
            if comma + 1 < end {
                self.add(",");
            }
            at = comma + 1;
        }
    }

    /// UNPIVOT source ON columns [INTO NAME n VALUE v]
    pub(super) fn rewrite_unpivot(&mut self, at: usize, end: usize) -> Option<usize> {
        let on = self.find(at + 1, end, |own, at| own.is(at, "on"));
        if on == end || on == at + 1 {
            return None;
        }
        let into = self.find(on + 1, end, |own, at| own.is(at, "into") || own.ends_pivot(at));
        let mut last = into;
        let (mut name, mut value) = ("name".to_string(), "value".to_string());
        if self.is(into, "into")
            && self.is(into + 1, "name")
            && self.is_any(into + 3, &["value", "values"])
        {
            name = self.sql[self.tokens.get(into + 2)?.1.clone()].to_string();
            value = self.sql[self.tokens.get(into + 4)?.1.clone()].to_string();
            last = into + 5;
        }
        let is_plain =
            (on + 1..into).all(|at| matches!(self.token(at), Some(Token::Word(_) | Token::Comma)));
        self.add(" SELECT * FROM (SELECT * FROM");
        self.write(at + 1, on);
        self.add(&format!(") UNPIVOT ({value} FOR {name} IN ("));
        if is_plain {
            self.write(on + 1, into);
        } else {
            let range = self.tokens.get(on + 1)?.1.start..self.tokens[into - 1].1.end;
            let list = crate::common::units::quote_literal(&self.sql[range]);
            self.add(&format!("{UNPIVOTED}({list})"));
        }
        self.add("))");
        Some(last)
    }
}
