//! Arithmetic on integers and decimals of every width either matches 256-bit arithmetic or reports
//! an overflow. It reports one only if a value is outside the range of a column's type.

use std::fmt::Write;

use datafusion::arrow::datatypes::i256;
use swath::{Engine, ErrorKind, Session};

use crate::formats::oracle::{Random, rounds, seed};

const NAMES: [&str; 3] = ["a", "b", "c"];
const ROW_COUNT: usize = 60;

/// A decimal, as an unscaled integer with `scale` digits after the decimal point.
#[derive(Debug, Clone, Copy)]
struct Number {
    units: i256,
    scale: u32,
}

impl Number {
    fn parse(text: &str) -> Self {
        let (whole, part) = text.split_once('.').unwrap_or((text, ""));
        let units = format!("{whole}{part}").parse().unwrap_or_else(|_| panic!("{text}"));
        Number { units, scale: part.len() as u32 }
    }

    fn units_at(self, scale: u32) -> Option<i256> {
        self.units.checked_mul(i256::from(10).checked_pow(scale - self.scale)?)
    }

    /// Returns `None` if the result overflows even 256 bits.
    fn with(self, operator: char, other: Number) -> Option<Number> {
        if operator == '*' {
            let units = self.units.checked_mul(other.units)?;
            return Some(Number { units, scale: self.scale + other.scale });
        }
        let scale = self.scale.max(other.scale);
        let (left, right) = (self.units_at(scale)?, other.units_at(scale)?);
        let units = match operator {
            '+' => left.checked_add(right),
            '-' => left.checked_sub(right),
            _ => left.checked_rem(right),
        };
        Some(Number { units: units?, scale })
    }

    fn is_shown_as(self, text: &str) -> bool {
        self.with('-', Number::parse(text)).is_some_and(|rest| rest.units == i256::ZERO)
    }
}

/// A column type, and the range of its unscaled values.
struct Type {
    name: String,
    min: i128,
    max: i128,
    scale: u32,
}

impl Type {
    fn random(random: &mut Random, has_decimals: bool) -> Self {
        let whole: [(&str, i128, i128); 6] = [
            ("TINYINT", i8::MIN.into(), i8::MAX.into()),
            ("SMALLINT", i16::MIN.into(), i16::MAX.into()),
            ("INTEGER", i32::MIN.into(), i32::MAX.into()),
            ("BIGINT", i64::MIN.into(), i64::MAX.into()),
            ("UINTEGER", 0, u32::MAX.into()),
            ("UBIGINT", 0, u64::MAX.into()),
        ];
        if !has_decimals || random.below(4) == 0 {
            let (name, min, max) = whole[random.below(whole.len())];
            return Type { name: name.to_string(), min, max, scale: 0 };
        }
        let (precision, scale) = ([4, 9, 18, 19, 30, 38, 38][random.below(7)], random.below(5));
        let (name, max) = (format!("DECIMAL({precision},{scale})"), 10_i128.pow(precision) - 1);
        Type { name, min: -max, max, scale: scale as u32 }
    }

    /// Most values are small, or near the point where the value, its double or its square
    /// overflows.
    fn value(&self, random: &mut Random) -> String {
        let near = random.below(12) as i128;
        let units = match random.below(9) {
            0 => self.min + near,
            1 => self.max - near,
            2 => self.max / 2 + near,
            3 => self.max.isqrt() + near,
            4 => self.min / (1 + random.below(1_000_000) as i128),
            _ => near,
        };
        let (sign, len) = (if units < 0 { "-" } else { "" }, self.scale as usize);
        let digits = format!("{:01$}", units.abs(), len + 1);
        let (whole, part) = digits.split_at(digits.len() - len);
        format!("{sign}{whole}.{part}").trim_end_matches('.').to_string()
    }
}

/// An expression over the rows of a table.
struct Term {
    sql: String,
    values: Vec<Option<Number>>,
    /// The intermediate results for each row.
    steps: Vec<Vec<Option<Number>>>,
}

impl Term {
    fn leaf(sql: &str, values: Vec<Option<Number>>) -> Self {
        let steps = values.iter().map(|value| vec![*value]).collect();
        Term { sql: sql.to_string(), values, steps }
    }

    fn literal(sql: &str) -> Self {
        Term::leaf(sql, vec![Some(Number::parse(sql)); ROW_COUNT])
    }

    fn with(mut self, operator: char, other: Term) -> Self {
        for (row, steps) in other.steps.into_iter().enumerate() {
            let both = self.values[row].zip(other.values[row]);
            self.values[row] = both.and_then(|(left, right)| left.with(operator, right));
            self.steps[row].extend(steps.into_iter().chain([self.values[row]]));
        }
        Term { sql: format!("({} {operator} {})", self.sql, other.sql), ..self }
    }

    fn random(random: &mut Random, rows: &[[String; 3]], depth: usize) -> Self {
        if depth == 0 || random.below(5) == 0 {
            if random.below(5) == 0 {
                return Term::literal(&random.below(100).to_string());
            }
            let column = random.below(NAMES.len());
            let values = rows.iter().map(|row| Some(Number::parse(&row[column])));
            return Term::leaf(NAMES[column], values.collect());
        }
        let left = Term::random(random, rows, depth - 1);
        match ['+', '-', '*', '*', '%', '~'][random.below(6)] {
            '~' => Term { sql: format!("(-{})", left.sql), ..Term::literal("0").with('-', left) },
            '%' => left.with('%', Term::literal("7")),
            operator => left.with(operator, Term::random(random, rows, depth - 1)),
        }
    }

    /// Whether each intermediate result of a row fits every integer type that is used, and fits 38
    /// digits at the final scale.
    fn must_fit(&self, row: usize, types: &[Type; 3]) -> bool {
        let Some(last) = self.values[row] else { return false };
        let used = || NAMES.iter().zip(types).filter(|(name, _)| self.sql.contains(**name));
        let holds = |step: Number| {
            let digits = step.units_at(last.scale).and_then(i256::checked_abs);
            let mut whole = used().filter(|(_, kind)| !kind.name.starts_with("DECIMAL"));
            digits.is_some_and(|units| units < i256::from_i128(10_i128.pow(38)))
                && whole.all(|(_, kind)| {
                    (i256::from_i128(kind.min)..=i256::from_i128(kind.max)).contains(&step.units)
                })
        };
        self.steps[row].iter().all(|step| step.is_some_and(holds))
    }
}

/// The values of one column, or `None` if the statement reports that it cannot compute them.
fn query_column(session: &Session, sql: &str) -> Option<Vec<String>> {
    match session.query(sql) {
        Ok(answer) => Some(crate::slt::rows(&answer).concat()),
        Err(error) => {
            assert_ne!(error.kind(), ErrorKind::Internal, "{sql}: {error}");
            None
        }
    }
}

/// Sums over the rows that have a value: in total, by group, and in cumulative and sliding windows.
fn check_sums(session: &Session, rows: &str, values: &[Number], context: &str) -> usize {
    let count = values.len();
    let runs = |len: usize| (0..count).map(|end| (end + 1).saturating_sub(len)..end + 1).collect();
    let groups = |len: usize| (0..count).step_by(len).map(|at| at..count.min(at + len)).collect();
    let over =
        |before: &str| format!("OVER (ORDER BY n ROWS {before} PRECEDING) FROM r ORDER BY n");
    let forms: [(String, Vec<_>); 4] = [
        ("FROM r".to_string(), groups(count)),
        ("FROM r GROUP BY n // 3 ORDER BY n // 3".to_string(), groups(3)),
        (over("UNBOUNDED"), runs(count)),
        (over("1"), runs(2)),
    ];
    let mut exact_count = 0;
    for (form, ranges) in forms {
        let sql = format!("WITH r AS ({rows}) SELECT sum(x) {form}");
        let Some(found) = query_column(session, &sql) else { continue };
        assert_eq!(found.len(), ranges.len(), "{context}: {sql}");
        for (found, range) in found.iter().zip(ranges) {
            let sum = values[range].iter().try_fold(Number::parse("0"), |sum, x| sum.with('+', *x));
            assert!(sum.is_some_and(|sum| sum.is_shown_as(found)), "{context}: {sql}: {found}");
            exact_count += 1;
        }
    }
    exact_count
}

#[test]
#[expect(clippy::print_stdout, reason = "long runs report these counts")]
fn arithmetic_and_sums_are_exact_or_an_error() {
    let mut random = Random(seed(5));
    let dir = tempfile::tempdir().expect("dir");
    let session = Engine::builder().threads(2).build().expect("opens").session();
    let (mut exact_count, mut refused_count, mut sum_count) = (0, 0, 0);
    for round in 0..rounds() / 4 {
        let types = NAMES.map(|_| Type::random(&mut random, round % 2 == 1));
        let rows: Vec<_> =
            (0..ROW_COUNT).map(|_| types.each_ref().map(|kind| kind.value(&mut random))).collect();
        let mut text = String::from("a,b,c,id\n");
        for (id, row) in rows.iter().enumerate() {
            writeln!(text, "{},{id}", row.join(",")).expect("written");
        }
        let path = dir.path().join(format!("{round}.csv"));
        std::fs::write(&path, text).expect("written");
        let [a, b, c] = types.each_ref().map(|kind| &kind.name);
        let table =
            format!("read_csv('{}', types={{a: '{a}', b: '{b}', c: '{c}'}})", path.display());
        let term = Term::random(&mut random, &rows, 3);
        let (x, context) = (&term.sql, format!("{a}, {b}, {c}: {}", term.sql));
        let try_result = match session.query(&format!("SELECT TRY({x}) FROM {table} ORDER BY id")) {
            Err(error) if error.to_string().contains("requires a signed number") => continue,
            try_result => try_result.unwrap_or_else(|error| panic!("{context}: {error}")),
        };
        let (mut ids, mut values, mut shown) = (Vec::new(), Vec::new(), Vec::new());
        for (id, found) in crate::slt::rows(&try_result).concat().into_iter().enumerate() {
            if found == "NULL" {
                assert!(!term.must_fit(id, &types), "{context} of {:?} fails", rows[id]);
                refused_count += 1;
                continue;
            }
            let value = term.values[id].filter(|value| value.is_shown_as(&found));
            values.push(value.unwrap_or_else(|| panic!("{context} of {:?}: {found}", rows[id])));
            ids.push(id.to_string());
            shown.push(found);
        }
        // Without TRY, the same rows fail.
        let all = query_column(&session, &format!("SELECT {x} FROM {table} ORDER BY id"));
        assert_eq!(all, (ids.len() == ROW_COUNT).then_some(shown), "{context}");
        if !ids.is_empty() {
            let rest = format!("FROM {table} WHERE id IN ({})", ids.join(", "));
            let rows = format!("SELECT {x} AS x, row_number() OVER (ORDER BY id) - 1 AS n {rest}");
            sum_count += check_sums(&session, &rows, &values, &context);
        }
        exact_count += ids.len();
    }
    println!(
        "{exact_count} values and {sum_count} sums are exact, {refused_count} values overflow"
    );
    assert!(sum_count > exact_count && exact_count > refused_count && refused_count > 0);
}
