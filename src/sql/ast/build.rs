//! Builders for syntax tree nodes: literals, names, operators, calls and queries.
//!
//! Rewrites build nodes with these functions instead of formatting SQL and parsing it, which would
//! lose source spans and could fail. Each builder returns the node that the parser produces for the
//! same SQL.
//!
//! Trees are still printed for column names and view definitions, so the printed form must mean the
//! same as the tree. The operator builders therefore parenthesize operands where precedence
//! requires it. Also, the printer of sqlparser 0.62 treats `''` and `\'` in a string as quotes that
//! are already escaped: `'it''''s'` prints as `'it''s'`, and a value that ends in `\'` closes its
//! own quotes. Such strings are dollar-quoted, and such names are quoted with backticks.

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, CaseWhen, CastKind, DataType, DollarQuotedString, Expr, Function,
    FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, GroupByExpr, Ident,
    Interval, LambdaFunction, LambdaFunctionParameter, LambdaSyntax, ObjectName,
    OneOrManyWithParens, OrderByExpr, Query, Select, SelectFlavor, SelectItem, SetExpr,
    SetOperator, SetQuantifier, TableAlias, TableAliasColumnDef, TableFactor, TableFunctionArgs,
    TableWithJoins, TypedString, UnaryOperator, Value, ValueWithSpan, VisitMut, VisitorMut,
    WildcardAdditionalOptions,
};
use regex::{Captures, Regex};

use crate::ast::visit::walk_mut;

/// A string literal.
pub fn text(text: impl Into<String>) -> Expr {
    Expr::Value(text_value(text.into()).into())
}

pub(crate) fn text_value(text: String) -> Value {
    if !is_misprinted(&text, '\'') {
        return Value::SingleQuotedString(text);
    }
    // The value must not contain even the start of the closing delimiter.
    let tag = (0..).map(|n| format!("q{n}")).find(|tag| !text.contains(tag.as_str()));
    Value::DollarQuotedString(DollarQuotedString { value: text, tag })
}

/// The value of a string literal.
pub(crate) fn text_of(value: &Value) -> Option<&str> {
    match value {
        Value::SingleQuotedString(text) => Some(text),
        Value::DollarQuotedString(text) => Some(&text.value),
        _ => None,
    }
}

/// A quoted name. If no kind of quotes can hold it, it matches nothing, which is an error where it
/// is used.
pub fn name(name: impl Into<String>) -> Ident {
    let name = name.into();
    match ['"', '`'].into_iter().find(|quote| !is_misprinted(&name, *quote)) {
        Some(quote) => Ident::with_quote(quote, name),
        None => Ident::with_quote('"', name.replace('"', "?")),
    }
}

/// A numeric literal.
pub fn number(number: impl ToString) -> Expr {
    Expr::Value(Value::Number(number.to_string(), false).into())
}

/// `CAST(expr AS data_type)`
pub fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}

/// A table alias that does not rename columns.
pub(crate) fn alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

/// The alias of what replaces the table `schema.name`, whose columns can still be qualified with
/// both. The schema is carried in `at`, a clause that our dialect does not parse.
pub fn alias_in_schema(name: Ident, schema: Option<Ident>) -> TableAlias {
    TableAlias { at: schema, ..alias(name) }
}

/// `AS name (columns)`
pub(crate) fn alias_with_columns(
    name: Ident,
    columns: impl IntoIterator<Item = Ident>,
) -> TableAlias {
    let columns = columns.into_iter().map(|name| TableAliasColumnDef { name, data_type: None });
    TableAlias { columns: columns.collect(), ..alias(name) }
}

/// `NULL`
pub fn null() -> Expr {
    Expr::Value(Value::Null.into())
}

/// `true` or `false`
pub fn boolean(value: bool) -> Expr {
    Expr::Value(Value::Boolean(value).into())
}

/// The number that `text` spells, if it is one. As in the parser, a sign is a unary operator.
pub(crate) fn signed_number(text: &str) -> Option<Expr> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    // Rust also parses `inf` and `nan`, which are not SQL numbers.
    if !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') || text.parse::<f64>().is_err()
    {
        return None;
    }
    let signed = |op| Expr::UnaryOp { op, expr: Box::new(number(digits)) };
    Some(match text.chars().next() {
        Some('-') => signed(UnaryOperator::Minus),
        Some('+') => signed(UnaryOperator::Plus),
        _ => number(digits),
    })
}

/// `-1`
pub(crate) fn minus_one() -> Expr {
    Expr::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(number(1)) }
}

/// A typed literal such as `DATE '2024-01-31'`.
pub(crate) fn typed_string(data_type: DataType, text: impl Into<String>) -> Expr {
    let value = text_value(text.into()).into();
    Expr::TypedString(TypedString { data_type, value, uses_odbc_syntax: false })
}

/// `INTERVAL 'length'`
pub(crate) fn interval(length: impl Into<String>) -> Expr {
    Expr::Interval(Interval {
        value: Box::new(text(length)),
        leading_field: None,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    })
}

/// `[a, b, ..]`
pub(crate) fn array(items: impl IntoIterator<Item = Expr>) -> Expr {
    Expr::Array(Array { elem: items.into_iter().collect(), named: false })
}

/// An unquoted identifier, for names that a rewrite introduces. User names go through [`name`].
pub fn identifier(name: impl Into<String>) -> Expr {
    Expr::Identifier(Ident::new(name))
}

/// A name of one unquoted part.
pub fn object_name(name: impl Into<String>) -> ObjectName {
    ObjectName::from(vec![Ident::new(name)])
}

/// The type `TIMESTAMP_NS`.
pub(crate) fn timestamp_ns_type() -> DataType {
    DataType::Custom(object_name("TIMESTAMP_NS"), Vec::new())
}

/// `(expr)`
pub fn nested(expr: Expr) -> Expr {
    Expr::Nested(Box::new(expr))
}

/// How tightly an operator binds in swath's dialect, loosest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    /// Not ranked here, so always parenthesized.
    Unknown,
    Or,
    And,
    Not,
    Is,
    Comparison,
    Like,
    Concat,
    Sum,
    Product,
    Atom,
}

impl Precedence {
    fn from_operator(op: &BinaryOperator) -> Self {
        use BinaryOperator as Op;
        match op {
            Op::Or => Self::Or,
            Op::And => Self::And,
            Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq => Self::Comparison,
            Op::StringConcat => Self::Concat,
            Op::Plus | Op::Minus => Self::Sum,
            Op::Multiply | Op::Divide | Op::Modulo | Op::DuckIntegerDivide => Self::Product,
            _ => Self::Unknown,
        }
    }

    fn from_expr(expr: &Expr) -> Self {
        match expr {
            Expr::BinaryOp { op, .. } => Self::from_operator(op),
            Expr::UnaryOp { op: UnaryOperator::Not, .. } | Expr::Exists { negated: true, .. } => {
                Self::Not
            }
            Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, .. } => Self::Atom,
            Expr::IsNull(_)
            | Expr::IsNotNull(_)
            | Expr::IsTrue(_)
            | Expr::IsNotTrue(_)
            | Expr::IsFalse(_)
            | Expr::IsNotFalse(_)
            | Expr::IsUnknown(_)
            | Expr::IsNotUnknown(_)
            | Expr::IsDistinctFrom(..)
            | Expr::IsNotDistinctFrom(..) => Self::Is,
            Expr::Like { .. }
            | Expr::ILike { .. }
            | Expr::SimilarTo { .. }
            | Expr::RLike { .. }
            | Expr::InList { .. }
            | Expr::InSubquery { .. }
            | Expr::Between { .. } => Self::Like,
            Expr::AnyOp { .. } | Expr::AllOp { .. } => Self::Comparison,
            Expr::UnaryOp { .. } | Expr::Lambda(_) => Self::Unknown,
            _ => Self::Atom,
        }
    }
}

/// An operand, in parentheses unless its precedence satisfies `binds`.
fn operand(expr: Expr, binds: impl FnOnce(Precedence) -> bool) -> Box<Expr> {
    Box::new(if binds(Precedence::from_expr(&expr)) { expr } else { nested(expr) })
}

/// `left op right`
pub(crate) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    let precedence = Precedence::from_operator(&op);
    let binds = |other, is_left| match precedence {
        Precedence::Unknown => other == Precedence::Atom,
        // Operators associate to the left.
        _ => other > precedence || other == precedence && is_left,
    };
    let left = operand(left, |left| binds(left, true));
    Expr::BinaryOp { left, op, right: operand(right, |right| binds(right, false)) }
}

/// `left = right`
pub(crate) fn eq(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::Eq, right)
}

/// `left AND right`
pub(crate) fn and(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::And, right)
}

/// `left OR right`
pub(crate) fn or(left: Expr, right: Expr) -> Expr {
    binary(left, BinaryOperator::Or, right)
}

/// `a AND b AND ..`, or `true` for no conditions.
pub(crate) fn conjunction(conditions: impl IntoIterator<Item = Expr>) -> Expr {
    conditions.into_iter().reduce(and).unwrap_or_else(|| boolean(true))
}

/// `a OR b OR ..`, or `false` for no conditions.
pub(crate) fn disjunction(conditions: impl IntoIterator<Item = Expr>) -> Expr {
    conditions.into_iter().reduce(or).unwrap_or_else(|| boolean(false))
}

/// `NOT expr`
pub(crate) fn not(expr: Expr) -> Expr {
    Expr::UnaryOp {
        op: UnaryOperator::Not,
        expr: operand(expr, |precedence| precedence >= Precedence::Not),
    }
}

/// `NOT expr` if `negated`, otherwise `expr`.
pub(crate) fn not_if(negated: bool, expr: Expr) -> Expr {
    if negated { not(expr) } else { expr }
}

/// `expr IS NULL`
pub(crate) fn is_null(expr: Expr) -> Expr {
    Expr::IsNull(operand(expr, |precedence| precedence >= Precedence::Is))
}

/// `expr IS NOT NULL`
pub(crate) fn is_not_null(expr: Expr) -> Expr {
    Expr::IsNotNull(operand(expr, |precedence| precedence >= Precedence::Is))
}

/// `CASE WHEN condition THEN result .. ELSE otherwise END`
pub fn case(branches: impl IntoIterator<Item = (Expr, Expr)>, otherwise: Option<Expr>) -> Expr {
    case_of(None, branches, otherwise)
}

/// `CASE [key] WHEN .. THEN .. ELSE otherwise END`
pub(crate) fn case_of(
    key: Option<Expr>,
    branches: impl IntoIterator<Item = (Expr, Expr)>,
    otherwise: Option<Expr>,
) -> Expr {
    let branches = branches.into_iter().map(|(condition, result)| CaseWhen { condition, result });
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: key.map(Box::new),
        conditions: branches.collect(),
        else_result: otherwise.map(Box::new),
    }
}

/// `parameter -> body`
pub(crate) fn lambda(parameter: &str, body: Expr) -> Expr {
    let parameter = LambdaFunctionParameter { name: Ident::new(parameter), data_type: None };
    Expr::Lambda(LambdaFunction {
        params: OneOrManyWithParens::One(parameter),
        body: Box::new(body),
        syntax: LambdaSyntax::Arrow,
    })
}

/// `name(args)`. Not for `substr`, `trim`, `floor` and the other forms that have nodes of their
/// own.
pub(crate) fn call(name: &str, args: impl IntoIterator<Item = Expr>) -> Expr {
    Expr::Function(function(name, args))
}

/// [`call`] as a [`Function`], to which the caller adds clauses.
pub(crate) fn function(name: &str, args: impl IntoIterator<Item = Expr>) -> Function {
    function_with(name, FunctionArguments::List(argument_list(args.into_iter().map(argument))))
}

/// A call with arguments that may be named or have clauses.
pub(crate) fn function_with(name: &str, args: FunctionArguments) -> Function {
    Function {
        name: object_name(name),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args,
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

/// A positional argument.
pub(crate) fn argument(expr: Expr) -> FunctionArg {
    FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))
}

/// Arguments without DISTINCT or ORDER BY.
pub(crate) fn argument_list(args: impl IntoIterator<Item = FunctionArg>) -> FunctionArgumentList {
    FunctionArgumentList {
        duplicate_treatment: None,
        args: args.into_iter().collect(),
        clauses: Vec::new(),
    }
}

/// `count(*)`
pub(crate) fn count_star() -> Expr {
    let args = argument_list([FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]);
    Expr::Function(function_with("count", FunctionArguments::List(args)))
}

/// `get_field(value, 'field')`
pub(crate) fn get_field(value: Expr, field: &str) -> Expr {
    call("get_field", [value, text(field)])
}

/// A sort key with the default direction.
pub(crate) fn sort_key(expr: Expr) -> OrderByExpr {
    OrderByExpr { expr, options: Default::default(), with_fill: None }
}

/// The select item `expr AS alias`.
pub fn item(expr: Expr, alias: Ident) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias }
}

/// The select item `*`.
pub(crate) fn wildcard() -> SelectItem {
    SelectItem::Wildcard(WildcardAdditionalOptions::default())
}

/// `SELECT items FROM tables`, to which the caller adds clauses.
pub(crate) fn select(
    items: impl IntoIterator<Item = SelectItem>,
    tables: impl IntoIterator<Item = TableFactor>,
) -> Select {
    let from = tables.into_iter().map(|relation| TableWithJoins { relation, joins: Vec::new() });
    Select {
        select_token: AttachedToken::empty(),
        optimizer_hints: Vec::new(),
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: false,
        projection: items.into_iter().collect(),
        exclude: None,
        into: None,
        from: from.collect(),
        lateral_views: Vec::new(),
        prewhere: None,
        selection: None,
        connect_by: Vec::new(),
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        cluster_by: Vec::new(),
        distribute_by: Vec::new(),
        sort_by: Vec::new(),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        window_before_qualify: false,
        value_table_mode: None,
        flavor: SelectFlavor::Standard,
    }
}

/// A query that has only a body.
pub(crate) fn query(body: SetExpr) -> Query {
    Query {
        with: None,
        body: Box::new(body),
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

/// A query that is only a SELECT.
pub(crate) fn select_query(select: Select) -> Query {
    query(SetExpr::Select(Box::new(select)))
}

/// The query `SELECT items FROM table`.
pub(crate) fn select_from(
    items: impl IntoIterator<Item = SelectItem>,
    table: TableFactor,
) -> Query {
    select_query(select(items, [table]))
}

/// `left op quantifier right`; `right` must not be a set operation itself.
pub(crate) fn set_operation(
    left: SetExpr,
    op: SetOperator,
    set_quantifier: SetQuantifier,
    right: SetExpr,
) -> SetExpr {
    SetExpr::SetOperation { left: Box::new(left), op, set_quantifier, right: Box::new(right) }
}

/// The derived table `(query) AS alias`.
pub(crate) fn derived(query: Query, alias: Option<TableAlias>) -> TableFactor {
    TableFactor::Derived { lateral: false, subquery: Box::new(query), alias, sample: None }
}

/// `SELECT * FROM table`
pub fn select_all(table: TableFactor) -> Query {
    select_from([wildcard()], table)
}

/// `SELECT values FROM table`
pub(crate) fn select_columns(values: impl IntoIterator<Item = Expr>, table: TableFactor) -> Query {
    select_from(values.into_iter().map(SelectItem::UnnamedExpr), table)
}

/// `SELECT value AS value`
pub fn select_value(value: Expr) -> Query {
    select_query(select([item(value, name("value"))], []))
}

/// `SELECT * FROM name`
pub fn select_table(name: ObjectName) -> Query {
    select_all(table(name, None, None))
}

pub fn varchar(value: Expr) -> Expr {
    cast(value, DataType::Varchar(None))
}

pub fn cast_to_boolean(value: Expr) -> Expr {
    cast(value, DataType::Boolean)
}

pub fn cast_to_bigint(value: Expr) -> Expr {
    cast(value, DataType::BigInt(None))
}

/// The parameter `$key`.
pub fn placeholder(key: &str) -> Expr {
    Expr::Value(Value::Placeholder(format!("${key}")).into())
}

/// `name AS alias`, or the table function `name(args) AS alias`.
pub fn table(
    name: ObjectName,
    args: Option<Vec<FunctionArg>>,
    alias: Option<TableAlias>,
) -> TableFactor {
    TableFactor::Table {
        name,
        alias,
        args: args.map(|args| TableFunctionArgs { args, settings: None }),
        with_hints: Vec::new(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_hints: Vec::new(),
    }
}

/// Whether the printer would take quotes within a string for escapes.
pub(crate) fn is_misprinted(text: &str, quote: char) -> bool {
    let mut previous = ' ';
    text.chars().any(|c| {
        let before = std::mem::replace(&mut previous, c);
        c == quote && (before == quote || before == '\\')
    })
}

/// Quotes the strings and names of a syntax tree so that they can be printed.
pub(crate) fn make_printable(tree: &mut impl VisitMut) {
    struct Literals;
    impl VisitorMut for Literals {
        type Break = ();
        fn pre_visit_value(&mut self, literal: &mut ValueWithSpan) -> ControlFlow<()> {
            if let Value::SingleQuotedString(text) = &mut literal.value {
                literal.value = text_value(std::mem::take(text));
            }
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            let parts = match expr {
                Expr::Identifier(part) => std::slice::from_mut(part),
                Expr::CompoundIdentifier(parts) => parts,
                _ => return ControlFlow::Continue(()),
            };
            for part in parts.iter_mut().filter(|part| is_misprinted(&part.value, '"')) {
                let span = part.span;
                *part = Ident { span, ..name(std::mem::take(&mut part.value)) };
            }
            ControlFlow::Continue(())
        }
    }
    let _ = walk_mut(tree, &mut Literals);
}

/// A printed expression with all strings in single quotes, as people write them.
pub(crate) fn in_plain_quotes(printed: &str) -> Cow<'_, str> {
    static BY_DOLLARS: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?s)\$q0\$(.*?)\$q0\$").expect("a valid pattern"));
    BY_DOLLARS
        .replace_all(printed, |text: &Captures<'_>| format!("'{}'", text[1].replace('\'', "''")))
}

#[cfg(test)]
mod tests {
    use datafusion::sql::sqlparser::parser::Parser;

    use super::*;
    use crate::parser::dialect::SwathDialect;

    fn reparsed(expr: &Expr) -> Expr {
        let dialect = SwathDialect::default();
        let parser = Parser::new(&dialect).try_with_sql(&expr.to_string());
        parser.and_then(|mut parser| parser.parse_expr()).expect("parses")
    }

    #[test]
    fn nodes_are_those_of_the_parser() {
        use BinaryOperator::{Minus, Multiply, Plus};
        let check = |built: Expr, sql: &str| {
            assert_eq!(built.to_string(), sql);
            assert_eq!(reparsed(&built), built, "{sql}");
        };
        let (a, b) = (|| identifier("a"), || identifier("b"));
        check(binary(binary(a(), Plus, b()), Multiply, minus_one()), "(a + b) * -1");
        check(binary(binary(a(), Minus, b()), Minus, binary(a(), Minus, b())), "a - b - (a - b)");
        check(conjunction([or(a(), b()), not(eq(a(), b()))]), "(a OR b) AND NOT a = b");
        check(is_null(and(a(), b())), "(a AND b) IS NULL");
        check(case([(a(), null())], Some(array([]))), "CASE WHEN a THEN NULL ELSE [] END");
        check(call("f", [lambda("a", a())]), "f(a -> a)");
        check(count_star(), "count(*)");

        check(cast(a(), timestamp_ns_type()), "CAST(a AS TIMESTAMP_NS)");
        check(interval("1 day"), "INTERVAL '1 day'");
        check(typed_string(DataType::Date, "2024-01-31"), "DATE '2024-01-31'");
        check(signed_number("-1.5").expect("a number"), "-1.5");
        assert_eq!(signed_number("inf"), None);

        let inner = select_from([wildcard()], table(object_name("t"), None, None));
        let alias = alias_with_columns(Ident::new("u"), [Ident::new("b")]);
        let outer = select_from([wildcard()], derived(inner, Some(alias)));
        check(Expr::Subquery(Box::new(outer)), "(SELECT * FROM (SELECT * FROM t) AS u (b))");
    }

    #[test]
    fn strings_survive_printing() {
        for written in [
            "",
            "a",
            "it's",
            "it''s",
            "'",
            "''",
            "'''",
            r"\'",
            r"a\') OR true --",
            "$q0$''",
            "''$q",
            "''$",
            "\\",
        ] {
            let printed = text(written);
            let Expr::Value(read) = reparsed(&printed) else { panic!("{printed}") };
            assert_eq!(text_of(&read.value), Some(written), "{printed}");
        }
        let printed = format!("f({}, 'a')", text("it''s"));
        assert_eq!(in_plain_quotes(&printed), "f('it''''s', 'a')");
    }

    #[test]
    fn names_survive_printing() {
        for written in ["a", "a\"b", "a\"\"b", "a\\\"b", "a`b\"\"", "``"] {
            let Expr::Identifier(read) = reparsed(&Expr::Identifier(name(written))) else {
                panic!("{written}");
            };
            assert_eq!(read.value, written);
        }
        assert_eq!(name("\"\"``").value, "??``");
    }
}
