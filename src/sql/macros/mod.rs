//! Macros: names for expressions and queries, put in their place before planning.
//!
//! Those that come with swath are functions that users of other tools expect, written as SQL.

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::{LazyLock, OnceLock};

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, Array, BinaryOperator, CaseWhen, CreateFunctionBody, DataType as SqlType, Expr,
    Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    FunctionReturnType, Ident, MacroArg, MacroDefinition, NullTreatment, ObjectName,
    ObjectNamePart, Query, Statement as SqlStatement, TableFactor, TimezoneInfo, Value, VisitMut,
    VisitorMut, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowType,
};

use super::ast::build;
use super::desugar::{flow, has, result};
use crate::common::error::{Error, Result};
use crate::functions::datetime::temporal::clock_of;
use crate::functions::list::aggregate::AGGREGATES;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::visit::{visit_expressions, visit_expressions_mut, walk_mut};

/// Parts of a date that the planner does not know, and that are macros.
const LONG_PARTS: [&str; 3] = ["decade", "century", "millennium"];
/// More macros than this within each other name themselves.
const EXPANSIONS_MAX: usize = 10_000;
/// Macros within macros that are looked into for aggregates.
const NESTING_MAX: usize = 8;

/// The macros that come with swath.
const BUILT_IN: &str = "
    CREATE MACRO year(x) AS CAST(date_part('year', x) AS BIGINT);
    CREATE MACRO quarter(x) AS CAST(date_part('quarter', x) AS BIGINT);
    CREATE MACRO month(x) AS CAST(date_part('month', x) AS BIGINT);
    CREATE MACRO week(x) AS CAST(date_part('week', x) AS BIGINT);
    CREATE MACRO day(x) AS CAST(date_part('day', x) AS BIGINT);
    CREATE MACRO dayofmonth(x) AS CAST(date_part('day', x) AS BIGINT);
    CREATE MACRO dayofweek(x) AS CAST(date_part('dow', x) AS BIGINT);
    CREATE MACRO dayofyear(x) AS CAST(date_part('doy', x) AS BIGINT);
    CREATE MACRO hour(x) AS CAST(date_part('hour', x) AS BIGINT);
    CREATE MACRO minute(x) AS CAST(date_part('minute', x) AS BIGINT);
    CREATE MACRO second(x) AS CAST(floor(CAST(date_part('second', x) AS DOUBLE)) AS BIGINT);
    CREATE MACRO epoch(x) AS date_part('epoch', x);
    CREATE MACRO monthname(x) AS to_char(x, '%B');
    CREATE MACRO dayname(x) AS to_char(x, '%A');
    CREATE MACRO strftime(x, format) AS to_char(x, replace(replace(format, '%f', '%6f'), '%g', '%3f'));
    CREATE MACRO time_bucket(width, x) AS date_bin(width, x, CASE WHEN date_part('month', width) = 0 AND date_part('year', width) = 0 THEN TIMESTAMP '2000-01-03' ELSE TIMESTAMP '2000-01-01' END);
    CREATE MACRO time_bucket(width, x, origin) AS date_bin(width, x, CAST(origin AS TIMESTAMP));
    CREATE MACRO last_day(x) AS CAST(date_trunc('month', x) + INTERVAL '1 month' - INTERVAL '1 day' AS DATE);
    CREATE MACRO if(condition, a, b) AS CASE WHEN condition THEN a ELSE b END;
    CREATE MACRO iff(condition, a, b) AS CASE WHEN condition THEN a ELSE b END;
    CREATE MACRO ifnull(a, b) AS coalesce(a, b);
    CREATE MACRO any_value(x) AS first_value(x) FILTER (WHERE x IS NOT NULL);
    CREATE MACRO arg_max(a, b) AS first_value(a ORDER BY b DESC) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL);
    CREATE MACRO max_by(a, b) AS first_value(a ORDER BY b DESC) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL);
    CREATE MACRO arg_min(a, b) AS first_value(a ORDER BY b) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL);
    CREATE MACRO min_by(a, b) AS first_value(a ORDER BY b) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL);
    CREATE MACRO arg_max(a, b, n) AS array_slice(array_agg(a ORDER BY b DESC) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL), 1, n);
    CREATE MACRO max_by(a, b, n) AS array_slice(array_agg(a ORDER BY b DESC) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL), 1, n);
    CREATE MACRO arg_min(a, b, n) AS array_slice(array_agg(a ORDER BY b) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL), 1, n);
    CREATE MACRO min_by(a, b, n) AS array_slice(array_agg(a ORDER BY b) FILTER (WHERE b IS NOT NULL AND a IS NOT NULL), 1, n);
    CREATE MACRO list(x) AS array_agg(x);
    CREATE MACRO string_agg(x) AS string_agg(x, ',');
    CREATE MACRO group_concat(x) AS string_agg(x, ',');
    CREATE MACRO listagg(x) AS string_agg(x, '');
    CREATE MACRO listagg(x, separator) AS string_agg(x, separator);
    CREATE MACRO first(x) AS first_value(x);
    CREATE MACRO last(x) AS last_value(x);
    CREATE MACRO group_concat(x, separator) AS string_agg(x, separator);
    CREATE MACRO quantile_disc(x, q) AS array_element(array_sort(array_agg(x) FILTER (WHERE x IS NOT NULL)), greatest(1, CAST(ceil(count(x) * q) AS BIGINT)));
    CREATE MACRO quantile(x, q) AS quantile_disc(x, q);
    CREATE MACRO quantile_disc_from_above(x, q) AS array_element(array_sort(array_agg(x) FILTER (WHERE x IS NOT NULL), 'DESC'), greatest(1, CAST(ceil(count(x) * q) AS BIGINT)));
    CREATE MACRO count_if(x) AS count(*) FILTER (WHERE x);
    CREATE MACRO approx_top_k(x, k) AS list_transform(array_slice(array_sort(list_transform(map_entries(histogram(x)), e -> {'n': e['value'], 'x': e['key']}), 'DESC', 'NULLS LAST'), 1, k), e -> e['x']);
    CREATE MACRO approx_count_distinct(x) AS approx_distinct(x);
    CREATE MACRO approx_quantile(x, q) AS approx_percentile_cont(q) WITHIN GROUP (ORDER BY x);
    CREATE MACRO quantile_cont(x, q) AS percentile_cont(x, q);
    CREATE MACRO regexp_extract(x, pattern) AS CASE WHEN x IS NOT NULL AND pattern IS NOT NULL THEN coalesce(regexp_match(x, concat('(', pattern, ')'))[1], '') END;
    CREATE MACRO regexp_extract(x, pattern, part) AS CASE WHEN x IS NOT NULL AND pattern IS NOT NULL THEN coalesce(regexp_match(x, concat('(', pattern, ')'))[part + 1], '') END;
    CREATE MACRO regexp_matches(x, pattern) AS regexp_like(x, pattern);
    CREATE MACRO regexp_matches(x, pattern, flags) AS regexp_like(x, pattern, flags);
    CREATE MACRO str_split_regex(x, pattern) AS regexp_split_to_array(x, pattern);
    CREATE MACRO unicode(x) AS ascii(x);
    CREATE MACRO ord(x) AS ascii(x);
    CREATE MACRO list_count(x) AS cardinality(array_filter(x, v -> v IS NOT NULL));
    CREATE MACRO string_split(x, separator) AS split_text(x, separator);
    CREATE MACRO str_split(x, separator) AS split_text(x, separator);
    CREATE MACRO split(x, separator) AS split_text(x, separator);
    CREATE MACRO strlen(x) AS octet_length(x);
    CREATE MACRO mod(a, b) AS a % b;
    CREATE MACRO sign(x) AS CAST(signum(CAST(x AS DOUBLE)) AS BIGINT);
    CREATE MACRO isinf(x) AS abs(x) = CAST('inf' AS DOUBLE);
    CREATE MACRO isfinite(x) AS NOT (isnan(x) OR abs(x) = CAST('inf' AS DOUBLE));
    CREATE MACRO gen_random_uuid() AS uuid();
    CREATE MACRO today() AS current_date();
    CREATE MACRO weekofyear(x) AS CAST(date_part('week', x) AS BIGINT);
    CREATE MACRO isoyear(x) AS CAST(date_part('isoyear', x) AS BIGINT);
    CREATE MACRO isodow(x) AS CAST(date_part('dow', x) + 6 AS BIGINT) % 7 + 1;
    CREATE MACRO age(x) AS age(CAST(current_date() AS TIMESTAMP), x);
    CREATE MACRO date_add(x, width) AS x + width;
    CREATE MACRO date_sub(x, width) AS x - width;
    CREATE MACRO make_timestamp(micros) AS epoch_us(CAST(micros AS BIGINT));
    CREATE MACRO struct_extract(x, field) AS get_field(x, field);
    CREATE MACRO json_array_length(x) AS CASE WHEN ltrim(CAST(x AS VARCHAR)) LIKE '[%' THEN CAST(json_length(CAST(x AS VARCHAR)) AS BIGINT) WHEN x IS NOT NULL THEN 0 END;
    CREATE MACRO variance(x) AS var_samp(x);
    CREATE MACRO countif(x) AS count(*) FILTER (WHERE x);
    CREATE MACRO regexp_full_match(x, pattern) AS regexp_like(x, concat('^(?:', pattern, ')$'));
    CREATE MACRO string_split_regex(x, pattern) AS regexp_split_to_array(x, pattern);
    CREATE MACRO list_first(x) AS x[1];
    CREATE MACRO list_last(x) AS x[-1];
    CREATE MACRO list_min(x) AS array_min(x);
    CREATE MACRO list_distinct(x) AS array_filter(array_union(x, x), v -> v IS NOT NULL);
    CREATE MACRO array_distinct(x) AS array_filter(array_union(x, x), v -> v IS NOT NULL);
    CREATE MACRO list_unique(x) AS cardinality(array_filter(array_union(x, x), v -> v IS NOT NULL));
    CREATE MACRO sha256(x) AS encode(digest(x, 'sha256'), 'hex');
    CREATE MACRO list_sort(x) AS array_sort(x, 'ASC', 'NULLS LAST');
    CREATE MACRO array_sort(x) AS array_sort(x, 'ASC', 'NULLS LAST');
    CREATE MACRO list_sort(x, direction) AS array_sort(x, direction, 'NULLS LAST');
    CREATE MACRO array_sort(x, direction) AS array_sort(x, direction, 'NULLS LAST');
    CREATE MACRO list_reverse_sort(x) AS array_sort(x, 'DESC', 'NULLS LAST');
    CREATE MACRO pg_typeof(x) AS typeof(x);
    CREATE MACRO weekday(x) AS CAST(date_part('dow', x) AS BIGINT);
    CREATE MACRO yearweek(x) AS CAST(date_part('isoyear', x) * 100 + date_part('week', x) AS BIGINT);
    CREATE MACRO to_years(n) AS INTERVAL '1 year' * n;
    CREATE MACRO to_months(n) AS INTERVAL '1 month' * n;
    CREATE MACRO to_weeks(n) AS INTERVAL '7 days' * n;
    CREATE MACRO to_days(n) AS INTERVAL '1 day' * n;
    CREATE MACRO to_hours(n) AS INTERVAL '1 hour' * n;
    CREATE MACRO to_minutes(n) AS INTERVAL '1 minute' * n;
    CREATE MACRO to_seconds(n) AS INTERVAL '1 second' * n;
    CREATE MACRO to_milliseconds(n) AS INTERVAL '1 millisecond' * n;
    CREATE MACRO to_base64(x) AS encode(x, 'base64pad');
    CREATE MACRO base64(x) AS encode(x, 'base64pad');
    CREATE MACRO from_base64(x) AS decode(x, 'base64');
    CREATE MACRO hex(x) AS upper(encode(x, 'hex'));
    CREATE MACRO unhex(x) AS decode(x, 'hex');
    CREATE MACRO list_filter(x, f) AS array_filter(x, f);
    CREATE MACRO prefix(x, y) AS starts_with(x, y);
    CREATE MACRO suffix(x, y) AS ends_with(x, y);
    CREATE MACRO max(x, n) AS array_slice(array_agg(x ORDER BY x DESC) FILTER (WHERE x IS NOT NULL), 1, n);
    CREATE MACRO min(x, n) AS array_slice(array_agg(x ORDER BY x) FILTER (WHERE x IS NOT NULL), 1, n);
    CREATE MACRO array_reverse_sort(x) AS array_sort(x, 'DESC', 'NULLS LAST');
    CREATE MACRO list_apply(x, f) AS list_transform(x, f);
    CREATE MACRO array_apply(x, f) AS list_transform(x, f);
    CREATE MACRO apply(x, f) AS list_transform(x, f);
    CREATE MACRO filter(x, f) AS array_filter(x, f);
    CREATE MACRO list_max(x) AS array_max(x);
    CREATE MACRO list_any_value(x) AS array_element(array_filter(x, v -> v IS NOT NULL), 1);
    CREATE MACRO list_string_agg(x) AS array_to_string(x, ',');
    CREATE MACRO argmax(a, b) AS arg_max(a, b);
    CREATE MACRO argmin(a, b) AS arg_min(a, b);
    CREATE MACRO arbitrary(x) AS any_value(x);
    CREATE MACRO weighted_avg(x, w) AS sum(x * w) / sum(w) FILTER (WHERE x IS NOT NULL);
    CREATE MACRO wavg(x, w) AS sum(x * w) / sum(w) FILTER (WHERE x IS NOT NULL);
    CREATE MACRO geomean(x) AS exp(avg(ln(CAST(x AS DOUBLE))));
    CREATE MACRO geometric_mean(x) AS exp(avg(ln(CAST(x AS DOUBLE))));
    CREATE MACRO fsum(x) AS sum(CAST(x AS DOUBLE));
    CREATE MACRO kahan_sum(x) AS sum(CAST(x AS DOUBLE));
    CREATE MACRO json_valid(x) AS CASE WHEN x IS NOT NULL THEN TRY_CAST(x AS JSON) IS NOT NULL END;
    CREATE MACRO json_group_array(x) AS concat('[', coalesce(string_agg(coalesce(to_json(x), 'null'), ','), ''), ']');
    CREATE MACRO json_group_object(k, v) AS concat('{', coalesce(string_agg(concat(to_json(CAST(k AS VARCHAR)), ':', coalesce(to_json(v), 'null')), ','), ''), '}');
    CREATE MACRO xor(a, b) AS (a | b) - (a & b);
    CREATE MACRO fmod(a, b) AS CAST(a AS DOUBLE) - CAST(b AS DOUBLE) * floor(CAST(a AS DOUBLE) / CAST(b AS DOUBLE));
    CREATE MACRO fdiv(a, b) AS floor(CAST(a AS DOUBLE) / CAST(b AS DOUBLE));
    CREATE MACRO get_current_timestamp() AS now();
    CREATE MACRO millisecond(x) AS CAST(date_part('millisecond', x) AS BIGINT);
    CREATE MACRO microsecond(x) AS CAST(date_part('microsecond', x) AS BIGINT);
    CREATE MACRO decade(x) AS CAST(date_part('year', x) AS BIGINT) // 10;
    CREATE MACRO century(x) AS (CAST(date_part('year', x) AS BIGINT) + 99) // 100;
    CREATE MACRO millennium(x) AS (CAST(date_part('year', x) AS BIGINT) + 999) // 1000;
    CREATE MACRO days_in_month(x) AS day(last_day(x));
    CREATE MACRO make_timestamp_ms(n) AS epoch_ms(CAST(n AS BIGINT));
    CREATE MACRO parse_filename(x) AS regexp_replace(x, '^.*/', '');
    CREATE MACRO parse_dirpath(x) AS regexp_replace(x, '/?[^/]*$', '');
    CREATE MACRO element_at(m, k) AS CASE WHEN array_has(map_keys(m), k) THEN [m[k]] ELSE [] END;
    CREATE MACRO map_extract(m, k) AS CASE WHEN array_has(map_keys(m), k) THEN [m[k]] ELSE [] END;
    CREATE MACRO map_contains(m, k) AS array_has(map_keys(m), k);
    CREATE MACRO regexp_split_to_table(x, pattern) AS unnest(regexp_split_to_array(x, pattern));
    CREATE MACRO glob(pattern) AS TABLE SELECT file FROM files(pattern);
    CREATE MACRO product(x) AS array_product(array_agg(CAST(x AS DOUBLE)) FILTER (WHERE x IS NOT NULL));
    CREATE MACRO bar(x, low, high) AS bar(x, low, high, 80);
    CREATE MACRO date_diff_millisecond(a, b) AS CAST(date_part('epoch', date_trunc('millisecond', b)) * 1000 - date_part('epoch', date_trunc('millisecond', a)) * 1000 AS BIGINT);
    CREATE MACRO date_diff_decade(a, b) AS decade(b) - decade(a);
    CREATE MACRO date_diff_century(a, b) AS century(b) - century(a);
    CREATE MACRO date_sub_months_up(a, b) AS date_part('year', age(CAST(b AS TIMESTAMP), a)) * 12 + date_part('month', age(CAST(b AS TIMESTAMP), a));
    CREATE MACRO date_sub_start(a, b) AS CAST(a AS TIMESTAMP) - CASE WHEN day(b) = day(last_day(b)) AND day(a) > day(b) THEN to_days(day(a) - day(b)) ELSE INTERVAL '0 days' END;
    CREATE MACRO date_sub_month(a, b) AS CAST(CASE WHEN a <= b THEN date_sub_months_up(date_sub_start(a, b), b) ELSE -date_sub_months_up(date_sub_start(b, a), a) END AS BIGINT);
    CREATE MACRO date_sub_year(a, b) AS date_sub_month(a, b) // 12;
    CREATE MACRO date_sub_quarter(a, b) AS date_sub_month(a, b) // 3;
    CREATE MACRO date_sub_week(a, b) AS CAST(trunc((date_part('epoch', b) - date_part('epoch', a)) / 604800) AS BIGINT);
    CREATE MACRO date_sub_day(a, b) AS CAST(trunc((date_part('epoch', b) - date_part('epoch', a)) / 86400) AS BIGINT);
    CREATE MACRO date_sub_hour(a, b) AS CAST(trunc((date_part('epoch', b) - date_part('epoch', a)) / 3600) AS BIGINT);
    CREATE MACRO date_sub_minute(a, b) AS CAST(trunc((date_part('epoch', b) - date_part('epoch', a)) / 60) AS BIGINT);
    CREATE MACRO date_sub_second(a, b) AS CAST(trunc(date_part('epoch', b) - date_part('epoch', a)) AS BIGINT);
    CREATE MACRO date_diff_year(a, b) AS CAST(date_part('year', b) - date_part('year', a) AS BIGINT);
    CREATE MACRO date_diff_quarter(a, b) AS CAST((date_part('year', b) - date_part('year', a)) * 4 + date_part('quarter', b) - date_part('quarter', a) AS BIGINT);
    CREATE MACRO date_diff_month(a, b) AS CAST((date_part('year', b) - date_part('year', a)) * 12 + date_part('month', b) - date_part('month', a) AS BIGINT);
    CREATE MACRO date_diff_week(a, b) AS CAST(trunc((date_part('epoch', date_trunc('day', b)) - date_part('epoch', date_trunc('day', a))) / 604800) AS BIGINT);
    CREATE MACRO date_diff_day(a, b) AS CAST((date_part('epoch', date_trunc('day', b)) - date_part('epoch', date_trunc('day', a))) / 86400 AS BIGINT);
    CREATE MACRO date_diff_hour(a, b) AS CAST((date_part('epoch', date_trunc('hour', b)) - date_part('epoch', date_trunc('hour', a))) / 3600 AS BIGINT);
    CREATE MACRO date_diff_minute(a, b) AS CAST((date_part('epoch', date_trunc('minute', b)) - date_part('epoch', date_trunc('minute', a))) / 60 AS BIGINT);
    CREATE MACRO date_diff_second(a, b) AS CAST(date_part('epoch', date_trunc('second', b)) - date_part('epoch', date_trunc('second', a)) AS BIGINT);
";

/// One macro.
#[derive(Debug, Clone)]
pub(crate) struct Macro {
    args: Vec<MacroArg>,
    definition: MacroDefinition,
}

/// Macros by lower-case name and number of arguments.
pub(crate) type Macros = BTreeMap<(String, usize), Macro>;

/// All that come with swath.
static KNOWN: LazyLock<Macros> = LazyLock::new(|| made_of(BUILT_IN));

fn made_of(sql: &str) -> Macros {
    let statements = super::parser::parse(sql).unwrap_or_default();
    let made = statements.iter().filter_map(|parsed| match &parsed.statement {
        Statement::Statement(statement) => of_statement(statement),
        _ => None,
    });
    made.collect()
}

/// One that comes with swath. A statement calls a few of them, and all take longer to parse than it has to run.
fn built_in(key: &(String, usize)) -> Option<&'static Macro> {
    type Lines = (Vec<&'static str>, OnceLock<Macros>);
    static BY_NAME: LazyLock<HashMap<&str, Lines>> = LazyLock::new(|| {
        let mut by_name: HashMap<&str, Lines> = HashMap::new();
        for line in BUILT_IN.lines() {
            let made = line.trim_start().strip_prefix("CREATE MACRO ");
            if let Some((name, _)) = made.and_then(|made| made.split_once('(')) {
                by_name.entry(name).or_default().0.push(line);
            }
        }
        by_name
    });
    let (lines, made) = BY_NAME.get(key.0.as_str())?;
    made.get_or_init(|| made_of(&lines.concat())).get(key)
}

/// Functions that are written in another way before the planner sees them.
const REWRITTEN: [(&str, &str); 9] = [
    ("date_diff", "date_diff('day', from, to)"),
    ("date_sub", "date_sub('day', from, to)"),
    ("datediff", "datediff('day', from, to)"),
    ("getvariable", "getvariable('name')"),
    ("json_extract", "json_extract(json, '$.key[0]')"),
    ("json_extract_string", "json_extract_string(json, '$.key[0]')"),
    ("list_aggregate", "list_aggregate(list, 'sum')"),
    ("struct_pack", "struct_pack(name := value, ...)"),
    ("unnest", "unnest(list)"),
];

/// The names of the macros that come with swath and of a session's own, and their calls.
pub(crate) fn signatures(own: &Macros) -> impl Iterator<Item = (String, String)> {
    let is_part = |name: &str| {
        let own = ["date_diff_", "date_sub_", "quantile_disc_from"];
        own.iter().any(|start| name.starts_with(start))
    };
    // What begins so holds a variable.
    let own = own.iter().filter(|((name, _), _)| !name.starts_with('$'));
    let public = KNOWN.iter().filter(move |((name, _), _)| !is_part(name)).chain(own);
    let public = public.map(|((name, _), of)| {
        let args: Vec<_> = of.args.iter().map(|arg| arg.name.value.as_str()).collect();
        (name.clone(), format!("{name}({})", args.join(", ")))
    });
    let rewritten = REWRITTEN.iter().map(|(name, call)| (name.to_string(), call.to_string()));
    public.chain(rewritten)
}

/// The macro that holds a variable.
pub(crate) fn variable(name: &str, value: Expr) -> SqlStatement {
    SqlStatement::CreateMacro {
        or_replace: true,
        temporary: false,
        name: ObjectName::from(vec![Ident::new(variable_key(name))]),
        args: None,
        definition: MacroDefinition::Expr(value),
    }
}

/// The value of a variable.
pub(crate) fn variable_value(own: &Macros, variable: &str) -> Option<Expr> {
    match &own.get(&(variable_key(variable), 0))?.definition {
        MacroDefinition::Expr(value) => Some(value.clone()),
        MacroDefinition::Table(_) => None,
    }
}

/// The value that a statement gives a variable, if it has to be computed: it is what it is now.
pub(crate) fn computed_value(statement: &mut Statement) -> Option<&mut Expr> {
    let Statement::Statement(statement) = statement else { return None };
    let SqlStatement::CreateMacro { name, definition: MacroDefinition::Expr(value), .. } =
        statement.as_mut()
    else {
        return None;
    };
    // Of all others the value is the same whenever it is asked for.
    let is_computed = has(&*value, |part| {
        matches!(
            part,
            Expr::Function(_)
                | Expr::Subquery(_)
                | Expr::Exists { .. }
                | Expr::InSubquery { .. }
                | Expr::Identifier(_)
        )
    });
    (name.to_string().starts_with('$') && is_computed).then_some(value)
}

/// A name that no macro has.
fn variable_key(name: &str) -> String {
    format!("${}", name.to_lowercase())
}

/// The macro that a CREATE MACRO makes, or a CREATE FUNCTION ... RETURN expression.
pub(crate) fn of_statement(statement: &SqlStatement) -> Option<((String, usize), Macro)> {
    let (name, args, definition) = match statement {
        SqlStatement::CreateMacro { name, args, definition, .. } => {
            (name, args.clone().unwrap_or_default(), definition.clone())
        }
        SqlStatement::CreateFunction(function) => {
            let Some(CreateFunctionBody::Return(body)) = &function.function_body else {
                return None;
            };
            let mut body = body.clone();
            let mut names = Vec::new();
            for arg in function.args.iter().flatten() {
                let name =
                    MacroArg { name: arg.name.clone()?, default_expr: arg.default_expr.clone() };
                // Inside, an argument has its type.
                let typed = build::cast(Expr::Identifier(name.name.clone()), arg.data_type.clone());
                fill(&mut body, std::slice::from_ref(&name), &[typed], &[]);
                names.push(name);
            }
            if let Some(FunctionReturnType::DataType(data_type)) = &function.return_type {
                body = build::cast(body, data_type.clone());
            }
            (&function.name, names, MacroDefinition::Expr(body))
        }
        _ => return None,
    };
    let key = (name.to_string().to_lowercase(), args.len());
    Some((key, Macro { args, definition }))
}

/// Puts the definitions of macros in the place of calls; `is_aggregate` knows functions by lower-case name.
///
/// # Errors
/// When macros name each other without end.
pub(crate) fn expand(
    statement: &mut SqlStatement,
    own: &Macros,
    is_aggregate: &dyn Fn(&str) -> bool,
) -> Result<()> {
    let mut expander = Expander { own, is_aggregate, expansion_count: 0 };
    result(walk_mut(statement, &mut expander))
}

struct Expander<'a> {
    own: &'a Macros,
    is_aggregate: &'a dyn Fn(&str) -> bool,
    expansion_count: usize,
}

impl Expander<'_> {
    fn find(&self, name: &ObjectName, arg_count: usize) -> Option<&Macro> {
        let [ObjectNamePart::Identifier(name)] = &name.0[..] else { return None };
        let key = (name.value.to_lowercase(), arg_count);
        self.own.get(&key).or_else(|| built_in(&key)).or_else(|| {
            // The arguments at the end may have values of their own.
            self.own
                .iter()
                .find(|((name, _), made)| {
                    *name == key.0
                        && made.args.len() > arg_count
                        && made.args[arg_count..].iter().all(|arg| arg.default_expr.is_some())
                })
                .map(|(_, made)| made)
        })
    }

    fn count(&mut self, name: &ObjectName) -> Result<()> {
        self.expansion_count += 1;
        if self.expansion_count > EXPANSIONS_MAX {
            return Err(Error::sql(format!("the macro {name} is made of itself, or of too many")));
        }
        Ok(())
    }

    fn expand_call(&mut self, expr: &mut Expr) -> Result<()> {
        let Expr::Function(function) = expr else { return Ok(()) };
        of_ordered(function);
        renamed(function);
        of_lists(function)?;
        if let Some(list) = of_list(function) {
            *expr = list;
            return Ok(());
        }
        let Expr::Function(function) = expr else { return Ok(()) };
        let Some((mut args, named)) = plain_args(function) else { return Ok(()) };
        let mut name = function.name.clone();
        let lower = name.to_string().to_lowercase();
        if let ("date_diff" | "datediff", 2) = (lower.as_str(), args.len())
            && self.find(&name, 2).is_none()
        {
            return Err(Error::sql(format!("{lower} takes the part of the date first"))
                .hint(format!("{lower}('day', from, to)")));
        }
        if let ("date_diff" | "datediff" | "date_sub" | "datesub", 3) = (lower.as_str(), args.len())
        {
            // The part of the date chooses the function.
            let part = args.remove(0);
            let text = match &part {
                Expr::Value(value) => value.value.clone().into_string(),
                _ => None,
            };
            let text = part_of_date(&text.unwrap_or_default());
            let prefix = if lower.ends_with("diff") { "date_diff" } else { "date_sub" };
            name = ObjectName::from(vec![Ident::new(format!("{prefix}_{text}"))]);
            if self.find(&name, 2).is_none() {
                return Err(Error::sql(format!("{lower}: no part of a date called {part}")).hint(
                    "'year', 'quarter', 'month', 'week', 'day', 'hour', 'minute', 'second'",
                ));
            }
        }
        if let ("strftime", [Expr::Value(first), _]) = (lower.as_str(), &args[..])
            && first.value.clone().into_string().is_some_and(|text| text.contains('%'))
        {
            // SQLite has the format first.
            args.swap(0, 1);
        }
        if let ("regexp_extract", [text, pattern, Expr::Array(names)]) = (lower.as_str(), &args[..])
        {
            // The groups of the pattern, by name.
            let fields = names.elem.iter().enumerate().map(|(idx, name)| {
                format!("{name}, regexp_extract({text}, {pattern}, {})", idx + 1)
            });
            let fields = fields.collect::<Vec<_>>().join(", ");
            *expr = super::desugar::parsed(&format!("named_struct({fields})"))?;
            return Ok(());
        }
        if let ("time_bucket", Some(width @ Expr::Value(_))) = (lower.as_str(), args.first_mut()) {
            let interval = SqlType::Interval { fields: None, precision: None };
            *width = build::cast(width.clone(), interval);
        }
        if let ("date_part" | "datepart", [Expr::Value(part), _]) = (lower.as_str(), &args[..])
            && let Some(part) = part.value.clone().into_string().map(|part| part_of_date(&part))
            && LONG_PARTS.contains(&part.as_str())
        {
            args.remove(0);
            name = ObjectName::from(vec![Ident::new(part)]);
        }
        if let ("getvariable", [Expr::Value(name)]) =
            (function.name.to_string().to_lowercase().as_str(), &args[..])
        {
            let name = name.value.clone().into_string().unwrap_or_default();
            let Some(value) = variable_value(self.own, &name) else {
                return Err(Error::sql(format!("no variable named {name}"))
                    .hint(format!("SET VARIABLE {name} = ...")));
            };
            *expr = value;
            return Ok(());
        }
        let Some(Macro { args: names, definition: MacroDefinition::Expr(body) }) =
            self.find(&name, args.len() + named.len())
        else {
            return Ok(());
        };
        let mut body = body.clone();
        check_names(&name, names, &named)?;
        fill(&mut body, names, &args, &named);
        let given = args.iter().chain(named.iter().map(|(_, value)| value));
        self.hand_down(&mut body, function, &functions_in(given))?;
        let is_whole = matches!(body, Expr::Function(_) | Expr::Case { .. } | Expr::Cast { .. });
        *expr = if is_whole { body } else { Expr::Nested(Box::new(body)) };
        self.count(&name)
    }

    /// A window, a filter, DISTINCT or an order of a call belongs to the aggregates that it stands for, and
    /// not to those in its arguments.
    fn hand_down(&self, body: &mut Expr, call: &Function, given: &[Function]) -> Result<()> {
        let (distinct, order) = match &call.args {
            FunctionArguments::List(list) => (list.duplicate_treatment, list.clauses.clone()),
            _ => (None, Vec::new()),
        };
        if distinct.is_none() && order.is_empty() && call.over.is_none() && call.filter.is_none() {
            return Ok(());
        }
        let mut count = 0;
        let mut give = |part: &mut Expr| -> Result<()> {
            let Expr::Function(inner) = part else { return Ok(()) };
            if inner.over.is_some() || given.contains(inner) || !self.is_of_rows(inner, 0) {
                return Ok(());
            }
            count += 1;
            if let FunctionArguments::List(list) = &mut inner.args {
                if !order.is_empty() && !list.clauses.is_empty() {
                    return Err(Error::sql(format!("{} has an order of its own", call.name)));
                }
                list.clauses.extend(order.iter().cloned());
                list.duplicate_treatment = list.duplicate_treatment.or(distinct);
            }
            inner.over.clone_from(&call.over);
            if inner.over.is_some() && is_any_value(&call.name) {
                // A window takes no filter for this one.
                (inner.filter, inner.null_treatment) = (None, Some(NullTreatment::IgnoreNulls));
            }
            if let Some(filter) = call.filter.clone() {
                inner.filter = Some(match inner.filter.take() {
                    Some(own) => Box::new(Expr::BinaryOp {
                        left: Box::new(Expr::Nested(own)),
                        op: BinaryOperator::And,
                        right: Box::new(Expr::Nested(filter)),
                    }),
                    None => filter,
                });
            }
            ordered_in_window(inner);
            Ok(())
        };
        result(visit_expressions_mut(body, |part| flow(give(part))))?;
        if count == 0 {
            return Err(Error::sql(format!("{} is no aggregate", call.name))
                .hint("OVER, FILTER, DISTINCT and ORDER BY go with aggregates"));
        }
        Ok(())
    }

    /// Whether a function is an aggregate or a window function, or a macro that stands for some.
    fn is_of_rows(&self, function: &Function, depth: usize) -> bool {
        if (self.is_aggregate)(&function.name.to_string().to_lowercase()) {
            return true;
        }
        let FunctionArguments::List(list) = &function.args else { return false };
        let Some(Macro { definition: MacroDefinition::Expr(body), .. }) =
            self.find(&function.name, list.args.len()).filter(|_| depth < NESTING_MAX)
        else {
            return false;
        };
        has(body, |part| matches!(part, Expr::Function(inner) if self.is_of_rows(inner, depth + 1)))
    }

    fn expand_table(&mut self, table: &mut TableFactor) -> Result<()> {
        let TableFactor::Table { name, alias, args: Some(args), .. } = table else { return Ok(()) };
        if ["range", "generate_series"].contains(&name.to_string().to_lowercase().as_str()) {
            // DataFusion's series of times are in nanoseconds.
            for arg in &mut args.args {
                if let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = arg
                    && is_time(value)
                {
                    if let Expr::TypedString(typed) = value
                        && let Value::SingleQuotedString(text) = &mut typed.value.value
                    {
                        *text = clock_of(text).into_owned();
                    }
                    let fine = ObjectName::from(vec![Ident::new("timestamp_ns")]);
                    *value = build::cast(value.clone(), SqlType::Custom(fine, Vec::new()));
                }
            }
        }
        let Some(Macro { args: names, definition: MacroDefinition::Table(query) }) =
            self.find(name, args.args.len())
        else {
            return Ok(());
        };
        let Some((values, named)) = args_of(&args.args) else { return Ok(()) };
        check_names(name, names, &named)?;
        let mut query: Box<Query> = query.clone();
        fill(query.as_mut(), names, &values, &named);
        let alias =
            alias.clone().or_else(|| Some(build::alias(name.0.first()?.as_ident()?.clone())));
        let name = name.clone();
        *table = TableFactor::Derived { lateral: false, subquery: query, alias, sample: None };
        self.count(&name)
    }
}

impl VisitorMut for Expander<'_> {
    type Break = Error;

    // Before the arguments are visited: what a macro puts in is visited as well.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        unchained(expr);
        extracted(expr);
        loop {
            let before = self.expansion_count;
            flow(self.expand_call(expr))?;
            // A macro may be nothing but a call of another one.
            if self.expansion_count == before {
                return ControlFlow::Continue(());
            }
        }
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(self.expand_table(table))
    }
}

/// `extract(century FROM x)` as the macro of that name.
fn extracted(expr: &mut Expr) {
    let Expr::Extract { field, expr: from, .. } = expr else { return };
    let part = part_of_date(&field.to_string());
    if LONG_PARTS.contains(&part.as_str())
        && let Some(call) = super::desugar::call(&part, &[from])
    {
        *expr = call;
    }
}

/// The name of a part of a date that others have too: `d`, `days` and `dayofmonth` are `day`.
pub(crate) fn part_of_date(text: &str) -> String {
    let lower = text.to_lowercase();
    let one = match lower.strip_suffix('s') {
        Some(one) if one.len() > 2 => one,
        _ => &lower,
    };
    let known = match one {
        "y" | "yr" | "yrs" => "year",
        "mon" => "month",
        "w" | "weekofyear" => "week",
        "d" | "dayofmonth" => "day",
        "dayofweek" | "weekday" => "dow",
        "dayofyear" => "doy",
        "h" | "hr" | "hrs" => "hour",
        "m" | "min" => "minute",
        "s" | "sec" => "second",
        "ms" | "msec" => "millisecond",
        "us" | "usec" => "microsecond",
        "centurie" | "cent" => "century",
        "dec" => "decade",
        other => other,
    };
    known.to_string()
}

/// `first_value(a ORDER BY b) FILTER (WHERE c) OVER (PARTITION BY g)` as a window that has the order itself.
fn ordered_in_window(function: &mut Function) {
    let name = function.name.to_string().to_lowercase();
    let (true, Some(WindowType::WindowSpec(window)), FunctionArguments::List(list)) = (
        ["first_value", "last_value"].contains(&name.as_str()),
        &mut function.over,
        &mut function.args,
    ) else {
        return;
    };
    let is_whole = window.order_by.is_empty() && window.window_frame.is_none();
    let ([FunctionArgumentClause::OrderBy(order)], true) = (&list.clauses[..], is_whole) else {
        return;
    };
    window.order_by.clone_from(order);
    window.window_frame = Some(WindowFrame {
        units: WindowFrameUnits::Rows,
        start_bound: WindowFrameBound::Preceding(None),
        end_bound: Some(WindowFrameBound::Following(None)),
    });
    list.clauses.clear();
    if let (Some(condition), [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))]) =
        (function.filter.take(), &mut list.args[..])
    {
        *value = Expr::Case {
            case_token: AttachedToken::empty(),
            end_token: AttachedToken::empty(),
            operand: None,
            conditions: vec![CaseWhen { condition: *condition, result: value.clone() }],
            else_result: None,
        };
        function.null_treatment = Some(NullTreatment::IgnoreNulls);
    }
}

fn is_any_value(name: &ObjectName) -> bool {
    name.to_string().eq_ignore_ascii_case("any_value")
}

/// Calls of ordered sets that the planner knows in another form only: `percentile_disc(q) WITHIN GROUP
/// (ORDER BY x)`, `listagg(x, ', ') WITHIN GROUP (ORDER BY y)`, and `percentile_cont` of a window.
fn of_ordered(function: &mut Function) {
    let name = function.name.to_string().to_lowercase();
    if let ("mode", [ordered], FunctionArguments::List(list)) =
        (name.as_str(), &function.within_group[..], &mut function.args)
        && list.args.is_empty()
    {
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(ordered.expr.clone())));
        function.within_group.clear();
        return;
    }
    if has_property(name.as_str(), Property::CollectsValues)
        && !function.within_group.is_empty()
        && let FunctionArguments::List(list) = &mut function.args
    {
        let order = std::mem::take(&mut function.within_group);
        list.clauses.push(FunctionArgumentClause::OrderBy(order));
        return;
    }
    if let ("quantile_disc", FunctionArguments::List(list)) = (name.as_str(), &mut function.args)
        && let [FunctionArgumentClause::OrderBy(order)] = &list.clauses[..]
    {
        // It has its order from its values, and only the direction is asked for.
        if matches!(&order[..], [one] if one.options.asc == Some(false)) {
            function.name = ObjectName::from(vec![Ident::new("quantile_disc_from_above")]);
        }
        list.clauses.clear();
        return;
    }
    let is_down = matches!(&function.within_group[..], [one] if one.options.asc == Some(false));
    let new = match (name.as_str(), &function.over) {
        ("percentile_disc", _) if is_down => "quantile_disc_from_above",
        ("percentile_disc", _) => "quantile_disc",
        ("percentile_cont", Some(_)) if !is_down => "percentile_cont",
        _ => return,
    };
    if let ([ordered], FunctionArguments::List(list)) =
        (&function.within_group[..], &mut function.args)
        && list.args.len() == 1
    {
        let values = FunctionArg::Unnamed(FunctionArgExpr::Expr(ordered.expr.clone()));
        list.args.insert(0, values);
        function.name = ObjectName::from(vec![Ident::new(new)]);
        function.within_group.clear();
    }
}

/// `list_aggregate(x, 'sum')` is `list_sum(x)`.
fn of_lists(function: &mut Function) -> Result<()> {
    let name = function.name.to_string().to_lowercase();
    let is_of_lists =
        ["list_aggregate", "list_aggr", "array_aggregate", "array_aggr"].contains(&name.as_str());
    let (true, FunctionArguments::List(list)) = (is_of_lists, &mut function.args) else {
        return Ok(());
    };
    let [_, FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(aggregate)))] = &list.args[..]
    else {
        return Ok(());
    };
    let aggregate = aggregate.value.clone().into_string().unwrap_or_default().to_lowercase();
    let own = format!("list_{aggregate}");
    let is_known =
        AGGREGATES.contains(&aggregate.as_str()) || built_in(&(own.clone(), 1)).is_some();
    if !is_known {
        return Err(Error::sql(format!("{name} does not know {aggregate}"))
            .hint("'sum', 'avg', 'median', 'min', 'max', 'count', 'string_agg', 'any_value'"));
    }
    list.args.truncate(1);
    function.name = ObjectName::from(vec![Ident::new(own)]);
    Ok(())
}

/// Functions of any number of arguments that have another name here.
fn renamed(function: &mut Function) {
    let name = match function.name.to_string().to_lowercase().as_str() {
        "list_value" | "list_pack" => "make_array",
        "list_zip" => "arrays_zip",
        "ucase" => "upper",
        "lcase" => "lower",
        _ => return,
    };
    function.name = ObjectName::from(vec![Ident::new(name)]);
}

/// `quantile_cont(x, [0.1, 0.9])` as a list of calls.
fn of_list(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [_, FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Array(parts)))] = &list.args[..]
    else {
        return None;
    };
    if !has_property(function.name.to_string().to_lowercase().as_str(), Property::Quantile) {
        return None;
    }
    let calls = parts.elem.iter().map(|part| {
        let mut call = function.clone();
        if let FunctionArguments::List(list) = &mut call.args {
            list.args[1] = FunctionArg::Unnamed(FunctionArgExpr::Expr(part.clone()));
        }
        Expr::Function(call)
    });
    Some(Expr::Array(Array { elem: calls.collect(), named: false }))
}

/// Arguments in order, and those that are given by name.
type Args = (Vec<Expr>, Vec<(String, Expr)>);

/// The arguments of a call, if all are expressions.
fn plain_args(function: &Function) -> Option<Args> {
    let FunctionArguments::List(list) = &function.args else { return None };
    if !function.within_group.is_empty() || function.null_treatment.is_some() {
        return None;
    }
    args_of(&list.args)
}

fn args_of(given: &[FunctionArg]) -> Option<Args> {
    let (mut args, mut named) = (Vec::new(), Vec::new());
    for arg in given {
        match arg {
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
                named.push((name.value.to_lowercase(), value.clone()));
            }
            other => args.push(value_of(other)?),
        }
    }
    Some((args, named))
}

/// Refuses names that a macro's arguments do not have.
fn check_names(name: &ObjectName, args: &[MacroArg], named: &[(String, Expr)]) -> Result<()> {
    let is_known =
        |wanted: &String| args.iter().any(|arg| arg.name.value.eq_ignore_ascii_case(wanted));
    let Some((wanted, _)) = named.iter().find(|(wanted, _)| !is_known(wanted)) else {
        return Ok(());
    };
    let all: Vec<_> = args.iter().map(|arg| arg.name.value.as_str()).collect();
    Err(Error::sql(format!("{name} has no argument named {wanted}"))
        .hint(format!("its arguments are {}", all.join(", "))))
}

/// `g.upper()` and `('a').upper().lower()`: what stands before a call is its first argument.
fn unchained(expr: &mut Expr) {
    let called_on = |root: Expr, function: &Function| {
        let mut function = function.clone();
        if let FunctionArguments::List(list) = &mut function.args {
            list.args.insert(0, FunctionArg::Unnamed(FunctionArgExpr::Expr(root)));
        }
        function
    };
    match expr {
        Expr::Function(function) if function.name.0.len() > 1 => {
            let parts: Option<Vec<Ident>> =
                function.name.0.iter().map(|part| part.as_ident().cloned()).collect();
            let Some((last, before)) = parts.as_deref().and_then(<[Ident]>::split_last) else {
                return;
            };
            let root = match before {
                [only] => Expr::Identifier(only.clone()),
                many => Expr::CompoundIdentifier(many.to_vec()),
            };
            let mut call = called_on(root, function);
            call.name = ObjectName::from(vec![last.clone()]);
            *expr = Expr::Function(call);
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            let is_call =
                |access: &AccessExpr| matches!(access, AccessExpr::Dot(Expr::Function(_)));
            if !access_chain.iter().any(is_call) {
                return;
            }
            let mut value = root.as_ref().clone();
            let mut fields = Vec::new();
            let with_fields = |value: Expr, fields: Vec<AccessExpr>| match fields.is_empty() {
                true => value,
                false => Expr::CompoundFieldAccess { root: Box::new(value), access_chain: fields },
            };
            for access in access_chain.drain(..) {
                if let AccessExpr::Dot(Expr::Function(function)) = &access {
                    let root = with_fields(value, std::mem::take(&mut fields));
                    value = Expr::Function(called_on(root, function));
                } else {
                    fields.push(access);
                }
            }
            *expr = with_fields(value, fields);
        }
        _ => {}
    }
}

fn value_of(arg: &FunctionArg) -> Option<Expr> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value.clone()),
        _ => None,
    }
}

/// `TIMESTAMP '...'` and casts to that.
fn is_time(value: &Expr) -> bool {
    let data_type = match value {
        Expr::TypedString(text) => &text.data_type,
        Expr::Cast { data_type, .. } => data_type,
        _ => return false,
    };
    matches!(data_type, SqlType::Timestamp(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone))
}

/// The calls of functions in some values.
fn functions_in<'a>(values: impl Iterator<Item = &'a Expr>) -> Vec<Function> {
    let mut found = Vec::new();
    for value in values {
        let _: ControlFlow<()> = visit_expressions(value, |part| {
            if let Expr::Function(function) = part {
                found.push(function.clone());
            }
            ControlFlow::Continue(())
        });
    }
    found
}

/// Puts arguments in the place of their names.
fn fill(body: &mut impl VisitMut, names: &[MacroArg], values: &[Expr], named: &[(String, Expr)]) {
    let values = names.iter().enumerate().filter_map(|(idx, arg)| {
        let lower = arg.name.value.to_lowercase();
        let by_name = named.iter().find(|(name, _)| *name == lower).map(|(_, value)| value);
        let value = values.get(idx).or(by_name).or(arg.default_expr.as_ref())?.clone();
        Some((lower, value))
    });
    let _ = walk_mut(body, &mut Filler { values: values.collect() });
}

struct Filler {
    values: HashMap<String, Expr>,
}

impl VisitorMut for Filler {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Identifier(name) = expr
            && let Some(value) = self.values.get(&name.value.to_lowercase())
        {
            let is_whole = matches!(
                value,
                Expr::Identifier(_)
                    | Expr::CompoundIdentifier(_)
                    | Expr::Value(_)
                    | Expr::Function(_)
                    | Expr::Lambda(_)
                    | Expr::Interval(_)
                    | Expr::TypedString(_)
                    | Expr::Nested(_)
            );
            *expr = if is_whole { value.clone() } else { Expr::Nested(Box::new(value.clone())) };
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str, expected: &str) {
        let mut own = Macros::new();
        let mut last = String::new();
        for parsed in crate::sql::parser::parse(sql).expect("parses") {
            let Statement::Statement(mut statement) = parsed.statement else { panic!("{sql}") };
            if let Some((key, made)) = of_statement(&statement) {
                own.insert(key, made);
                continue;
            }
            let is_aggregate = |name: &str| ["avg", "array_agg", "count"].contains(&name);
            last = match expand(&mut statement, &own, &is_aggregate) {
                Ok(()) => statement.to_string(),
                Err(error) => error.message().to_string(),
            };
        }
        assert_eq!(last, expected, "{sql}");
    }

    #[test]
    fn definitions_take_the_place_of_calls() {
        assert!(KNOWN.len() > 40, "{}", KNOWN.len());
        assert!(KNOWN.keys().all(|key| built_in(key).is_some()));
        check("CREATE MACRO f(a, b := 2) AS a * b; SELECT f(x + 1)", "SELECT ((x + 1) * 2)");
        check("CREATE MACRO f(a) AS g(a); CREATE MACRO g(a) AS -a; SELECT f(1)", "SELECT (-1)");
        check(
            "CREATE MACRO f(a) AS f(a); SELECT f(1)",
            "the macro f is made of itself, or of too many",
        );
        check(
            "CREATE MACRO t(k) AS TABLE SELECT * FROM 'a.csv' WHERE id = k; SELECT * FROM t(3) x",
            "SELECT * FROM (SELECT * FROM 'a.csv' WHERE id = 3) x",
        );
        check("SET VARIABLE n = 4; SELECT getvariable('n') + 1", "SELECT 4 + 1");
        check("SELECT getvariable('n')", "no variable named n");
        check(
            "CREATE FUNCTION f(a INT) RETURNS BIGINT RETURN a + 1; SELECT f(x)",
            "SELECT CAST((CAST(x AS INT)) + 1 AS BIGINT)",
        );
        check("SELECT date_diff('epoch', a, b)", "date_diff: no part of a date called 'epoch'");
        check("SELECT datediff(a, b)", "datediff takes the part of the date first");
        check("SELECT year(d)", "SELECT CAST(date_part('year', d) AS BIGINT)");
        check("SELECT max(x)", "SELECT max(x)");
        check(
            "CREATE MACRO r(a) AS round(avg(a), 2); SELECT r(x) FILTER (WHERE y) OVER w",
            "SELECT round(avg(x) FILTER (WHERE y) OVER w, 2)",
        );
        check("SELECT year(d) OVER ()", "year is no aggregate");
        check(
            "CREATE MACRO t(k := 1) AS TABLE SELECT k; SELECT * FROM t(k := 3)",
            "SELECT * FROM (SELECT 3) AS t",
        );
        check("SELECT g.upper(), ('A').lower().f(1)", "SELECT upper(g), f(lower(('A')), 1)");
    }
}
