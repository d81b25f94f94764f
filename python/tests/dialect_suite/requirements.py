"""What SQLAlchemy's dialect suite may require of swath, and the reason for each exclusion."""

from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

# The features that the suite tests only on request.
SUPPORTED = """
    array_type boolean_col_expressions check_constraint_reflection comment_reflection comment_reflection_full_unicode
    create_or_replace_view create_table_as ctes ctes_with_update_delete ctes_with_values date_historic datetime_historic
    datetime_interval datetime_literals datetime_timezone datetime_timezone_historic delete_from except_
    expression_server_defaults fetch_first fetch_no_order_by float_or_double_precision_behaves_generically
    infinity_floats inline_check_constraint_reflection intersect isolation_level json_type mod_operator_as_percent_sign
    nullsordering nvarchar_types order_by_label_with_expression percent_schema_names precision_numerics_enotation_small
    precision_numerics_many_significant_digits precision_numerics_retains_significant_digits reflects_pk_names
    regexp_match regexp_replace schema_create_delete server_defaults supports_bitwise_and supports_bitwise_not
    supports_bitwise_or supports_bitwise_shift supports_bitwise_xor table_ddl_if_exists table_value_constructor
    timestamp_microseconds tuple_in unicode_ddl unique_constraints_reflect_as_index
    unique_index_reflect_as_unique_constraints update_from views window_functions window_range window_range_numeric
    autocommit savepoints transactional_ddl
"""

NO_FOREIGN_KEYS = "foreign keys are declared NOT ENFORCED, and not kept"
NO_INDEXES = "an index that is not unique is accepted with a note, and not kept"

EXCLUDED = {
    "two_phase_transactions": "there is no PREPARE TRANSACTION",
    "foreign_key_constraint_reflection self_referential_foreign_keys on_update_cascade": NO_FOREIGN_KEYS,
    "index_reflection index_ddl_if_exists indexes_with_expressions": NO_INDEXES,
    "temp_table_reflection temp_table_names temporary_views": "temporary tables are listed like all others",
    "materialized_views": "materialized views are listed like all other views",
    "computed_columns identity_columns": "there are no generated columns; Identity becomes a sequence",
    "implements_get_lastrowid dbapi_lastrowid": "rows have no ids; keys come from RETURNING",
    "implicitly_named_constraints": "a constraint has only the name that it is given",
    "constraint_comment_reflection": "only tables and columns have comments",
    "column_collation_reflection": "columns have no collation",
    "fetch_expression": "FETCH FIRST takes no expression, unlike LIMIT",
    "time_timezone": "there is no TIME WITH TIME ZONE",
    "uuid_data_type": "a UUID is stored as a VARCHAR",
}

# Patterns of tests that need a feature without requiring it.
EXCLUDED_TESTS = {
    "test_string_length_reflection": "the length of a string type is accepted with a note, and not kept",
    r"test_long_convention_name\[ix": NO_INDEXES,
    "test_get_multi_unique_constraints": "it expects a unique index that only index_reflection creates",
    "DistinctOnTest|PostCompileParamsTest|SequenceCompilerTest": "it compares SQL text, and the dialect quotes all names",
    r"test_truediv_divisor\[numeric_(38_digit|many)": "dividing decimals gives a DOUBLE: 3.0000000000000004, not 3",
}


class Requirements(SuiteRequirements):
    pass


for name in SUPPORTED.split():
    setattr(Requirements, name, property(lambda _: exclusions.open()))
for names, reason in EXCLUDED.items():
    for name in names.split():
        setattr(Requirements, name, property(lambda _, reason=reason: exclusions.skip_if(lambda: True, reason)))
