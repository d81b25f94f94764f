//! `CREATE EXTERNAL TABLE`, in the syntax of DataFusion and Hive, lowered to a view over a table
//! function.
//!
//! ```text
//! CREATE EXTERNAL TABLE t (a INT) STORED AS CSV LOCATION 'd' OPTIONS (delim ';')
//!   ->  CREATE VIEW t AS SELECT a FROM read_csv(['d'], types => {'a': 'INT'}, delim => ';')
//! ```

use datafusion::error::DataFusionError;
use datafusion::sql::parser::{CreateExternalTable, DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::{
    Array, ColumnDef, CreateView, DictionaryField, Expr, FunctionArg, FunctionArgExpr,
    FunctionArgOperator, Ident, SelectItem, Value,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::common::error::{Error, ErrorCode, Result};
use crate::dataset::options::{OptionDoc, OptionValue};
use crate::formats::FORMATS;
use crate::sql::ast::build;
use crate::sql::parser::cursor::Cursor;
use crate::sql::parser::dialect::SwathDialect;
use crate::sql::parser::grammar::parse_columns;
use crate::sql::parser::normalize;

/// Parses a CREATE EXTERNAL TABLE with a list of columns, or consumes nothing. The columns need swath's
/// grammar for their types. DataFusion parses the tokens around them.
pub(crate) fn parse(
    parser: &mut Parser<'_>,
) -> Result<Option<CreateExternalTable>, DataFusionError> {
    use Keyword::{CREATE, EXISTS, EXTERNAL, IF, NOT, OR, REPLACE, TABLE, UNBOUNDED};
    let start = parser.index();
    let head = parser.maybe_parse(|parser| {
        parser.expect_keyword_is(CREATE)?;
        let _ = (parser.parse_keywords(&[OR, REPLACE]), parser.parse_keyword(UNBOUNDED));
        parser.expect_keywords(&[EXTERNAL, TABLE])?;
        let _ = parser.parse_keywords(&[IF, NOT, EXISTS]);
        parser.parse_object_name(true)?;
        if *parser.ahead(0) == Token::LParen { Ok(parser.index()) } else { parser.fail("columns") }
    })?;
    let Some(head_end) = head else { return Ok(None) };
    let (columns, constraints) = parse_columns(parser)?;
    let mut tokens = Vec::from_iter((start..head_end).map(|at| parser.token_at(at).clone()));
    while !parser.is_at_end() {
        tokens.push(parser.next_token());
    }
    let dialect = SwathDialect::default();
    let mut rest = DFParserBuilder::new(tokens).with_dialect(&dialect).build()?;
    let Statement::CreateExternalTable(mut table) = rest.parse_statement()? else {
        return Err(Error::internal("expected CREATE EXTERNAL TABLE").into());
    };
    rest.parser.expect_token(&Token::EOF)?;
    // Those of PARTITIONED BY come last.
    table.columns.splice(..0, columns);
    Ok(Some(CreateExternalTable { constraints, ..table }))
}

/// The view that reads what the table describes.
///
/// # Errors
/// When the table has a clause that would mean nothing, or an option that does not exist.
pub(crate) fn as_view(table: &CreateExternalTable) -> Result<Statement> {
    reject_if(table.unbounded, "UNBOUNDED")?;
    reject_if(!table.order_exprs.is_empty(), "WITH ORDER")?;
    reject_if(!table.constraints.is_empty(), "a constraint on an external table")?;
    let file_type = match table.file_type.to_uppercase().as_str() {
        "TSV" => "CSV",
        "NDJSON" => "JSON",
        _ => &table.file_type,
    };
    let known = FORMATS.map(|(_, function, format)| (format.name().to_uppercase(), function));
    let Some(&(_, function)) = known.iter().find(|(name, _)| name.eq_ignore_ascii_case(file_type))
    else {
        return Err(Error::sql(format!("unknown file type `{}`", table.file_type))
            .with_code(ErrorCode::UndefinedObject)
            .hint(format!("valid file types: {}", known.map(|(name, _)| name).join(", "))));
    };
    let source = build::table(Ident::new(function).into(), Some(arguments(table, function)?), None);
    let item = |column: &ColumnDef| {
        let expr = Expr::Identifier(column.name.clone());
        match function {
            "read_csv" => SelectItem::UnnamedExpr(expr),
            // Other formats have their own types: the cast fails where a value does not fit.
            _ => SelectItem::ExprWithAlias {
                expr: build::cast(expr, column.data_type.clone()),
                alias: column.name.clone(),
            },
        }
    };
    let query = match table.columns.is_empty() {
        true => Box::new(build::select_all(source)),
        false => {
            Box::new(build::select_query(build::select(table.columns.iter().map(item), [source])))
        }
    };
    let (or_replace, if_not_exists) = (table.or_replace, table.if_not_exists);
    let view = CreateView { or_replace, if_not_exists, ..build::view(table.name.clone(), query) };
    Ok(normalize(build::statement(view)))
}

/// The arguments of the table function: the locations, the options, and the declared columns.
fn arguments(table: &CreateExternalTable, function: &str) -> Result<Vec<FunctionArg>> {
    let options = table.options.iter().map(|(key, value)| option(key, value));
    let mut options = options.collect::<Result<Vec<_>>>()?;
    let names = || table.columns.iter().map(|column| column.name.value.clone());
    let is_headless =
        options.iter().any(|option| matches!(option, ("header", OptionValue::Flag(false))));
    if !table.columns.is_empty() && is_headless {
        options.push(("names", OptionValue::List(names().collect())));
    }
    if !table.columns.is_empty() && function == "read_csv" {
        let types = table.columns.iter().map(|column| column.data_type.to_string());
        options.push(("types", OptionValue::Map(names().zip(types).collect())));
    }
    let locations = literal(OptionValue::List(table.locations.clone()));
    let named = options.into_iter().map(|(name, value)| FunctionArg::Named {
        name: Ident::new(name),
        arg: FunctionArgExpr::Expr(literal(value)),
        operator: FunctionArgOperator::RightArrow,
    });
    Ok([FunctionArg::Unnamed(FunctionArgExpr::Expr(locations))].into_iter().chain(named).collect())
}

fn reject_if(condition: bool, what: &str) -> Result<()> {
    if condition {
        return Err(Error::unsupported(what).hint("remove it"));
    }
    Ok(())
}

/// One option as the reading functions write it; `format.has_header` is `header`.
fn option(key: &str, value: &Value) -> Result<(&'static str, OptionValue)> {
    let lower = key.to_lowercase();
    let name = lower.rsplit('.').next().unwrap_or(&lower);
    let name = match name {
        "has_header" => "header",
        "null_value" | "null_regex" => "nullstr",
        "date_format" => "dateformat",
        "timestamp_format" => "timestampformat",
        name => name,
    };
    let doc = OptionDoc::find(name)?;
    let text = match value {
        Value::DoubleQuotedString(text) => text.clone(),
        other => build::text_of(other).map_or_else(|| other.to_string(), str::to_string),
    };
    Ok((doc.name, OptionValue::parse(doc, &text)?))
}

fn literal(value: OptionValue) -> Expr {
    match value {
        OptionValue::Text(text) => build::text(text),
        OptionValue::Number(number) => build::number(number),
        OptionValue::Flag(flag) => Expr::Value(Value::Boolean(flag).into()),
        OptionValue::List(items) => {
            Expr::Array(Array { elem: items.into_iter().map(build::text).collect(), named: false })
        }
        OptionValue::Map(pairs) => {
            let fields = pairs.into_iter().map(|(name, value)| DictionaryField {
                key: build::name(name),
                value: Box::new(build::text(value)),
            });
            Expr::Dictionary(fields.collect())
        }
        OptionValue::Null => Expr::Value(Value::Null.into()),
    }
}
