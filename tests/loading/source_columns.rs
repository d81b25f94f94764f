//! The query of a load is bound against the columns that the source has had in all loads.

use super::Step::{Fails, Gives, Notes, Run, Write};
use super::{LOAD, ROWS, Step, check, check_all_kinds, check_format};
use crate::rounds::some_of;

const VALUES: &str = "SELECT v FROM '@/lake' ORDER BY id";

fn load(expression: &str) -> &'static str {
    format!("COPY INTO '@/lake' FROM (SELECT id, {expression} AS v FROM '@/raw') (#)").leak()
}

/// A file whose one row has this field in the column `x`.
fn day(id: u8, value: &str) -> Step {
    Write(format!("raw/{id}.csv").leak(), format!("id,x\n{id},{value}\n").leak())
}

#[test]
fn a_later_day_is_read_as_in_a_query_over_both() {
    for (first, second, expression, expected) in some_of([
        ("E11.9", "250.10", "trim(x)", "E11.9, 250.10"),
        ("E11.9", "250.10", "trim(x::VARCHAR)", "E11.9, 250.10"),
        ("abc", "2024-01-02", "length(x)", "3, 10"),
        ("250", "E11.9", "trim(x::VARCHAR)", "250, E11.9"),
        ("250", "007", "x || '!'", "250!, 007!"),
        ("7", "junk", "TRY_CAST(x AS INT)", "7, NULL"),
        ("1.5", "10", "x::VARCHAR", "1.5, 10.0"),
        ("7", "1.5", "(x / 2)::DECIMAL(4, 2)", "3.50, 0.75"),
        ("13/02/2024", "02/03/2024", "month(x)", "2, 3"),
        ("2024-01-02", "2025-01-02 10:00:00", "strftime(x, '%Y')", "2024, 2025"),
        ("2024-01-02 10:00:00", "2024-01-02", "hour(x)", "10, 0"),
        ("2024-01-02", "", "year(x)", "2024, NULL"),
        ("$5", "6", "replace(x, '$', '')", "5, 6"),
        ("$5", "€6", "id", "1, 2"),
    ]) {
        let load = load(expression);
        let steps = [day(1, first), Run(load), day(2, second), Run(load), Gives(VALUES, expected)];
        check(&steps);
    }
}

#[test]
fn a_notation_carries_over_to_expressions() {
    let load = load("(x * 2)::BIGINT");
    let steps = [
        day(1, "\"1.234,50\""),
        Run(load),
        day(2, "1.500"),
        Run(load),
        Gives(VALUES, "2469, 3000"),
    ];
    check_all_kinds("id BIGINT, v BIGINT", &steps);
}

#[test]
fn a_wider_type_that_changes_earlier_rows_stops_until_it_is_given() {
    for (first, second, expression, wider, expected) in some_of([
        ("250.10", "E11.9", "x::VARCHAR", "VARCHAR", "250.1, E11.9, 3"),
        ("10", "1.5", "x::VARCHAR", "DOUBLE", "10, 1.5, 3.0"),
        ("10", "1.5", "concat('n', x + 1)", "DOUBLE", "n11, n2.5, n4.0"),
        ("7", "1.5", "(x // 2)::VARCHAR", "DOUBLE", "3, 0.75, 1.5"),
    ]) {
        let load = load(expression);
        let option = format!("types => {{'x': '{wider}'}}").leak();
        let given = load.replace("'@/raw'", &format!("read_csv('@/raw', {option})")).leak();
        check(&[
            day(1, first),
            Run(load),
            day(2, second),
            Fails(load, option),
            Run(given),
            day(3, "3"),
            Run(load),
            Gives(VALUES, expected),
        ]);
    }
}

#[test]
fn a_word_among_computed_numbers_is_a_bad_row() {
    let load = load("x * 2");
    check(&[
        day(1, "1.5"),
        Run(load),
        Write("raw/2.csv", "id,x\n2,fifty\n3,4\n"),
        Fails(load, "2.csv:2:3"),
        Run(load.replace("(#)", "(ON_ERROR 'reject')").leak()),
        day(4, "5"),
        Run(load),
        Gives("SELECT sum(v)::INT FROM '@/lake'", "21"),
    ]);
}

#[test]
fn a_day_without_a_column_gives_null() {
    for (query, expected) in some_of([
        ("SELECT id, lower(coupon) AS coupon", "1 spring, 2 NULL"),
        ("SELECT * REPLACE (lower(coupon) AS coupon)", "1 spring, 2 NULL"),
        ("SELECT * EXCLUDE (coupon), 'x' AS coupon", "1 x, 2 x"),
    ]) {
        let load = format!("COPY INTO '@/lake' FROM ({query} FROM '@/raw') (#)").leak();
        let steps = [
            Write("raw/a.csv", "id,coupon\n1,SPRING\n"),
            Run(load),
            Write("raw/b.csv", "id\n2\n"),
            Run(load),
            Gives(ROWS, expected),
        ];
        check_all_kinds("id BIGINT, coupon VARCHAR", &steps);
    }
}

#[test]
fn a_wildcard_does_not_bring_back_a_column_that_is_gone() {
    check_format(
        "parquet",
        &[
            Write("raw/a.csv", "id,coupon\n1,SPRING\n"),
            Run(LOAD),
            Write("raw/b.csv", "id\n2\n"),
            Notes("COPY INTO '@/lake' FROM (SELECT *, NULL AS coupon FROM '@/raw')", ""),
            Run("ALTER TABLE '@/lake' DROP COLUMN coupon"),
            Write("raw/c.csv", "id\n3\n"),
            Notes(LOAD, ""),
            Gives(ROWS, "1, 2, 3"),
        ],
    );
}

#[test]
fn nested_fields_and_declared_types_carry_over() {
    for (first, second, expression, expected) in some_of([
        (r#"{"a":1,"b":"x"}"#, r#"{"a":2}"#, "upper(x.b)", "X, NULL"),
        (r#"{"a":1}"#, r#"{"a":null}"#, "x.a + 1", "2, NULL"),
        (r#"{"a":1}"#, "null", "x.a + 1", "2, NULL"),
        ("[1,2]", "[]", "list_sum(x)::INT", "3, NULL"),
        (r#""a""#, "2.50", "upper(x)", "A, 2.50"),
    ]) {
        let row = |id: u8, value: &str| &*format!("{{\"id\":{id},\"x\":{value}}}\n").leak();
        let load = load(expression);
        check(&[
            Write("raw/1.json", row(1, first)),
            Run(load),
            Write("raw/2.json", row(2, second)),
            Run(load),
            Gives(VALUES, expected),
        ]);
    }
    let load = load("x::VARCHAR");
    check(&[
        Write("raw/.keep", ""),
        Run("COPY (SELECT 1 AS id, 1.5::DOUBLE AS x) TO '@/raw/1.parquet'"),
        Run(load),
        Run("COPY (SELECT 2 AS id, 2 AS x) TO '@/raw/2.parquet'"),
        Run(load),
        Gives(VALUES, "1.5, 2.0"),
        Run("COPY (SELECT 3 AS id, 'E11' AS x) TO '@/raw/3.parquet'"),
        Fails(load, "3.parquet"),
    ]);
    let load = self::load("upper(x)");
    check(&[
        Write("raw/x=e11/a.csv", "id\n1\n"),
        Run(load),
        Write("raw/x=5/a.csv", "id\n2\n"),
        Run(load),
        Gives(VALUES, "E11, 5"),
    ]);
}

#[test]
fn each_source_has_its_columns_and_the_directory_of_a_day_continues_one() {
    let from = |source: &str, expression: &str| &*load(expression).replace("@/raw", source).leak();
    check_format(
        "parquet",
        &[
            Write("shop/01/a.csv", "id,x,shop\n1,E11,a\n"),
            Run(from("@/shop/01", "trim(x)")),
            Write("crm/a.csv", "id,x,agent\n2,5,b\n"),
            Run(from("@/crm", "(x + 1)::VARCHAR")),
            Write("shop/02/a.csv", "id,x,shop\n3,1.10,a\n"),
            Run(from("@/shop/02", "trim(x)")),
            Gives(VALUES, "E11, 6, 1.10"),
        ],
    );
}

#[test]
fn a_renamed_header_continues_its_column() {
    let renamed = "COPY INTO '@/lake' FROM (SELECT id, month(x) AS v FROM read_csv('@/raw', rename => {'Last Update': 'x', 'Unseen': 'y'})) (#)";
    check(&[
        day(1, "13/02/2024"),
        Run(load("month(x)")),
        Write("raw/2.csv", "id,Last Update\n2,02/03/2024\n"),
        Notes(renamed, ""),
        Gives(VALUES, "2, 3"),
    ]);
}

#[test]
fn a_header_that_is_respelled_on_a_later_day_is_the_same_column() {
    check(&[
        Write("raw/a.csv", "id,Country/Region\n1,Peru\n"),
        Run(LOAD),
        Write("raw/b.csv", "id,Country_Region\n2,Chad\n"),
        Run(LOAD),
        Gives(ROWS, "1 Peru, 2 Chad"),
    ]);
}
