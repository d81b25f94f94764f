-- The views of information_schema, with the columns of PostgreSQL 15, followed by those that only
-- the engine's own views have. They are created like those of definitions.sql.

CREATE OR REPLACE TEMP VIEW information_schema_schemata AS
SELECT current_database() AS catalog_name, name AS schema_name, pg_get_userbyid(10) AS schema_owner,
    NULL::VARCHAR AS default_character_set_catalog, NULL::VARCHAR AS default_character_set_schema,
    NULL::VARCHAR AS default_character_set_name, NULL::VARCHAR AS sql_path
FROM server_schemas;

CREATE OR REPLACE TEMP VIEW information_schema_tables AS
SELECT current_database() AS table_catalog, schema_name AS table_schema, name AS table_name,
    CASE kind WHEN 'r' THEN 'BASE TABLE' ELSE 'VIEW' END AS table_type,
    NULL::VARCHAR AS self_referencing_column_name, NULL::VARCHAR AS reference_generation,
    NULL::VARCHAR AS user_defined_type_catalog, NULL::VARCHAR AS user_defined_type_schema,
    NULL::VARCHAR AS user_defined_type_name,
    CASE kind WHEN 'r' THEN 'YES' ELSE 'NO' END AS is_insertable_into, 'NO' AS is_typed,
    NULL::VARCHAR AS commit_action
FROM server_relations;

CREATE OR REPLACE TEMP VIEW information_schema_views AS
SELECT current_database() AS table_catalog, schema_name AS table_schema, name AS table_name,
    definition AS view_definition, 'NONE' AS check_option, 'NO' AS is_updatable,
    'NO' AS is_insertable_into, 'NO' AS is_trigger_updatable, 'NO' AS is_trigger_deletable,
    'NO' AS is_trigger_insertable_into, create_statement AS definition
FROM server_relations WHERE kind <> 'r';

CREATE OR REPLACE TEMP VIEW information_schema_columns AS
SELECT current_database() AS table_catalog, r.schema_name AS table_schema, r.name AS table_name,
    c.name AS column_name, c.number::INTEGER AS ordinal_position, d.column_default,
    CASE WHEN c.is_not_null THEN 'NO' ELSE 'YES' END AS is_nullable,
    CASE t.typcategory WHEN 'A' THEN 'ARRAY' ELSE format_type(c.type, NULL) END AS data_type,
    NULL::INTEGER AS character_maximum_length,
    CASE t.typname WHEN 'text' THEN 1073741824 END::INTEGER AS character_octet_length,
    CASE WHEN t.typname IN ('int2', 'int4', 'int8') THEN c.size * 8
        WHEN t.typname = 'float4' THEN 24 WHEN t.typname = 'float8' THEN 53
        WHEN c.modifier > 0 THEN (c.modifier - 4) >> 16 END::INTEGER AS numeric_precision,
    CASE WHEN t.typname = 'numeric' THEN 10
        WHEN t.typcategory = 'N' THEN 2 END::INTEGER AS numeric_precision_radix,
    CASE WHEN t.typname IN ('int2', 'int4', 'int8') THEN 0
        WHEN c.modifier > 0 THEN (c.modifier - 4) & 65535 END::INTEGER AS numeric_scale,
    CASE WHEN t.typname = 'date' THEN 0
        WHEN t.typcategory IN ('D', 'T') THEN 6 END::INTEGER AS datetime_precision,
    NULL::VARCHAR AS interval_type, NULL::INTEGER AS interval_precision,
    NULL::VARCHAR AS character_set_catalog, NULL::VARCHAR AS character_set_schema,
    NULL::VARCHAR AS character_set_name, NULL::VARCHAR AS collation_catalog,
    NULL::VARCHAR AS collation_schema, NULL::VARCHAR AS collation_name,
    NULL::VARCHAR AS domain_catalog, NULL::VARCHAR AS domain_schema, NULL::VARCHAR AS domain_name,
    current_database() AS udt_catalog, 'pg_catalog' AS udt_schema, t.typname AS udt_name,
    NULL::VARCHAR AS scope_catalog, NULL::VARCHAR AS scope_schema, NULL::VARCHAR AS scope_name,
    NULL::INTEGER AS maximum_cardinality, c.number::VARCHAR AS dtd_identifier,
    'NO' AS is_self_referencing, 'NO' AS is_identity, NULL::VARCHAR AS identity_generation,
    NULL::VARCHAR AS identity_start, NULL::VARCHAR AS identity_increment,
    NULL::VARCHAR AS identity_maximum, NULL::VARCHAR AS identity_minimum, 'NO' AS identity_cycle,
    'NEVER' AS is_generated, NULL::VARCHAR AS generation_expression,
    CASE r.kind WHEN 'r' THEN 'YES' ELSE 'NO' END AS is_updatable
FROM server_relations r JOIN server_columns c ON c.relation = r.oid JOIN pg_type t ON t.oid = c.type
LEFT JOIN server_defaults d
    ON d.schema_name = r.schema_name AND d.table_name = r.name AND d.column_name = c.name
ORDER BY table_schema, table_name, ordinal_position;

CREATE OR REPLACE TEMP VIEW server_named_keys AS
SELECT current_database() AS constraint_catalog, schema_name AS constraint_schema,
    name AS constraint_name, current_database() AS table_catalog, schema_name AS table_schema,
    table_name, CASE WHEN is_primary THEN 'PRIMARY KEY' ELSE 'UNIQUE' END AS constraint_type, names
FROM server_keys;

CREATE OR REPLACE TEMP VIEW information_schema_table_constraints AS
SELECT * EXCLUDE (names), 'NO' AS is_deferrable, 'NO' AS initially_deferred, 'YES' AS enforced,
    CASE constraint_type WHEN 'UNIQUE' THEN 'YES' END AS nulls_distinct
FROM server_named_keys;

CREATE OR REPLACE TEMP VIEW information_schema_key_column_usage AS
SELECT * EXCLUDE (constraint_type, names),
    array_position(names, column_name)::INTEGER AS ordinal_position,
    NULL::INTEGER AS position_in_unique_constraint
FROM (SELECT *, unnest(names) AS column_name FROM server_named_keys);

CREATE OR REPLACE TEMP VIEW information_schema_constraint_column_usage AS
SELECT table_catalog, table_schema, table_name, column_name, constraint_catalog, constraint_schema,
    constraint_name
FROM information_schema_key_column_usage;

CREATE OR REPLACE TEMP VIEW information_schema_referential_constraints AS
SELECT '' AS constraint_catalog, '' AS constraint_schema, '' AS constraint_name,
    '' AS unique_constraint_catalog, '' AS unique_constraint_schema, '' AS unique_constraint_name,
    '' AS match_option, '' AS update_rule, '' AS delete_rule
WHERE false;

CREATE OR REPLACE TEMP VIEW information_schema_role_table_grants AS
SELECT '' AS grantor, '' AS grantee, '' AS table_catalog, '' AS table_schema, '' AS table_name,
    '' AS privilege_type, '' AS is_grantable, '' AS with_hierarchy
WHERE false;

-- These two have the engine's columns.
CREATE OR REPLACE TEMP VIEW information_schema_routines AS
SELECT * REPLACE (current_database() AS specific_catalog, current_database() AS routine_catalog)
FROM information_schema.routines WHERE NOT starts_with(specific_name, 'server_');

CREATE OR REPLACE TEMP VIEW information_schema_parameters AS
SELECT * REPLACE (current_database() AS specific_catalog)
FROM information_schema.parameters WHERE NOT starts_with(specific_name, 'server_');
