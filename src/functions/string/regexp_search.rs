//! `regexp_like`, `regexp_count`, `regexp_instr`, `regexp_replace` and the `~` operators for
//! patterns of any size. They have the signatures of DataFusion's functions, but compile their
//! patterns with [`super::regexp_cache`].

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, StringViewArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{DFSchema, Result};
use datafusion::functions::regex::{regexp_count, regexp_instr, regexp_like};
use datafusion::logical_expr::planner::{PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    lit,
};
use datafusion::sql::sqlparser::ast::BinaryOperator::{
    PGRegexIMatch, PGRegexNotIMatch, PGRegexNotMatch,
};
use regex::Regex;
use swath_common::error::{Error, ErrorKind};

use super::regexp_cache::{Patterns, is_small};
use super::{TEXT, re2};
use crate::bounds::Bounds;

const LIKE: &str = "regexp_like";
const COUNT: &str = "regexp_count";
const INSTR: &str = "regexp_instr";
const REPLACE: &str = "regexp_replace";

pub(super) fn functions() -> [ScalarUDF; 3] {
    [regexp_like(), regexp_count(), regexp_instr()].map(|inner| RegexpSearch { inner }.into())
}

/// Plans `~`, `~*`, `!~` or `!~*`: as a call of `regexp_like` if the pattern may be large.
pub(crate) fn plan_operator(
    mut expr: RawBinaryExpr,
    schema: &DFSchema,
) -> PlannerResult<RawBinaryExpr> {
    re2::adapt_pattern(&mut expr.right, schema);
    let is_string = |side: &Expr| side.get_type(schema).is_ok_and(|found| found.is_string());
    if is_small_literal(&expr.right) || !is_string(&expr.right) || !is_string(&expr.left) {
        return PlannerResult::Original(expr);
    }
    let RawBinaryExpr { left, op, right } = expr;
    let mut args = vec![left, right];
    args.extend(matches!(op, PGRegexIMatch | PGRegexNotIMatch).then(|| lit("i")));
    let call = ScalarUDF::from(RegexpSearch { inner: regexp_like() }).call(args);
    PlannerResult::Planned(match op {
        PGRegexNotMatch | PGRegexNotIMatch => Expr::Not(Box::new(call)),
        _ => call,
    })
}

fn is_small_literal(pattern: &Expr) -> bool {
    pattern.as_literal().is_some_and(is_small)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpSearch {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for RegexpSearch {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    /// DataFusion turns `regexp_like` into an operator, and that into LIKE where it can.
    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        match args.get(1).is_some_and(is_small_literal) {
            true => self.inner.simplify(args, info),
            false => Ok(ExprSimplifyResult::Original(args)),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let found: ArrayRef = match self.name() {
            COUNT => Arc::new(Int64Array::from(map_rows(COUNT, &args, 3, count_matches)?)),
            INSTR => Arc::new(Int64Array::from(map_rows(INSTR, &args, 4, find_position)?)),
            _ => {
                let found = map_rows(LIKE, &args, 2, |regex, row| Ok(regex.is_match(row.text(0))))?;
                Arc::new(BooleanArray::from(found))
            }
        };
        Ok(ColumnarValue::Array(found))
    }
}

/// The arguments of one row. A constant is an array of one value.
#[derive(Clone, Copy)]
struct Row<'a> {
    args: &'a [ArrayRef],
    index: usize,
}

impl<'a> Row<'a> {
    /// The array and the position of an argument that is given and not NULL.
    fn get(self, arg: usize) -> Option<(&'a ArrayRef, usize)> {
        let array = self.args.get(arg)?;
        let at = if array.len() == 1 { 0 } else { self.index };
        array.is_valid(at).then_some((array, at))
    }

    fn text(self, arg: usize) -> &'a str {
        self.get(arg).map_or("", |(array, at)| array.as_string_view().value(at))
    }

    fn integer(self, arg: usize) -> Option<i64> {
        self.get(arg).map(|(array, at)| array.as_primitive::<Int64Type>().value(at))
    }

    /// How many characters or matches precede a position that counts from 1.
    fn skipped(self, arg: usize, subject: &str) -> Result<usize> {
        let position = self.integer(arg).unwrap_or(1);
        usize::try_from(position.saturating_sub(1)).map_err(|_| {
            Error::data(format!("{subject} must be at least 1, got {position}")).into()
        })
    }

    /// The byte at which the search starts; `None` if that is beyond the end of the string.
    fn start(self) -> Result<Option<usize>> {
        let (text, skipped) = (self.text(0), self.skipped(2, "the start of a search")?);
        Ok((0..=text.len()).filter(|at| text.is_char_boundary(*at)).nth(skipped))
    }
}

/// Computes a value for each row without a NULL. `flags_at` is the position of the flags.
fn map_rows<T>(
    name: &str,
    call: &ScalarFunctionArgs,
    flags_at: usize,
    compute: impl Fn(&Regex, Row<'_>) -> Result<T>,
) -> Result<Vec<Option<T>>> {
    let mut args = Vec::new();
    for arg in &call.args {
        let array = arg.to_array(1)?;
        args.push(if array.data_type().is_integer() { array } else { cast(&array, &TEXT)? });
    }
    let rows = (0..call.number_rows).map(|index| Row { args: &args, index });
    let is_constant = [1, flags_at].iter().all(|at| args.get(*at).is_none_or(|it| it.len() == 1));
    let distinct = rows.clone().take(if is_constant { 1 } else { call.number_rows });
    let patterns = distinct.map(|row| with_flags(name, row.text(1), row.text(flags_at)));
    let patterns = patterns.collect::<Result<Vec<_>>>()?;
    // `regexp_like` takes NULL for no flags.
    let required = if name == LIKE { flags_at } else { args.len() };
    let error_kind = if name == REPLACE { ErrorKind::Sql } else { ErrorKind::Data };
    let mut compiled = Patterns::new(name).with_error_kind(error_kind);
    let bounds = Bounds::from_options(&call.config_options);
    let (mut results, mut regex) = (Vec::with_capacity(call.number_rows), None);
    for (row, pattern) in rows.zip(patterns.iter().cycle()) {
        if (0..required).any(|arg| row.get(arg).is_none()) {
            results.push(None);
            continue;
        }
        if !is_constant || regex.is_none() {
            bounds.check_running()?;
            regex = Some(compiled.get(pattern)?);
        }
        results.push(regex.as_deref().map(|regex| compute(regex, row)).transpose()?);
    }
    Ok(results)
}

fn with_flags(name: &str, pattern: &str, flags: &str) -> Result<String> {
    if name != REPLACE && flags.contains('g') {
        let kind = if name == LIKE { ErrorKind::Sql } else { ErrorKind::Data };
        return Err(Error::new(kind, format!("`{name}` does not accept the flag 'g'")).into());
    }
    let flags = flags.replace('g', "");
    Ok(if flags.is_empty() { pattern.to_string() } else { format!("(?{flags}){pattern}") })
}

/// `regexp_count(string, pattern [, start [, flags]])`
fn count_matches(regex: &Regex, row: Row<'_>) -> Result<i64> {
    Ok(row.start()?.map_or(0, |start| regex.find_iter(&row.text(0)[start..]).count() as i64))
}

/// `regexp_instr(string, pattern [, start [, n [, flags [, group]]]])`
fn find_position(regex: &Regex, row: Row<'_>) -> Result<i64> {
    let (text, skipped) = (row.text(0), row.skipped(3, "the number of a match")?);
    let Some(start) = row.start()? else { return Ok(0) };
    let found = match row.integer(5).and_then(|group| usize::try_from(group).ok()) {
        None | Some(0) => regex.find_iter(&text[start..]).nth(skipped),
        Some(group) => {
            regex.captures_iter(&text[start..]).nth(skipped).and_then(|it| it.get(group))
        }
    };
    Ok(found.map_or(0, |found| text[..start + found.start()].chars().count() as i64 + 1))
}

/// `regexp_replace(string, pattern, replacement [, flags])`
pub(super) fn replace(call: &ScalarFunctionArgs) -> Result<ArrayRef> {
    /// A reference to a group, in the two forms that DataFusion accepts.
    static REFERENCE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\\\\?([0-9]+)").expect("a valid pattern"));
    let strings = map_rows(REPLACE, call, 3, |regex, row| {
        let replacement = REFERENCE.replace_all(row.text(2), "$${$1}");
        let limit = usize::from(!row.text(3).contains('g'));
        Ok(regex.replacen(row.text(0), limit, &*replacement).into_owned())
    })?;
    Ok(cast(&strings.into_iter().collect::<StringViewArray>(), call.return_type())?)
}
