-- The system views and functions, with the columns of PostgreSQL 15. Each is created when a query
-- first names it. The tables named server_ are registered by the server.
--
-- UINTEGER is sent as oid and BLOB as "char". OID 10 is the current user.

CREATE OR REPLACE TEMP VIEW pg_type AS
SELECT * REPLACE (typdelim::BLOB AS typdelim) FROM server_types
WHERE typtype IN ('b', 'm', 'p', 'r') AND oid < 10000;

CREATE OR REPLACE TEMP VIEW pg_collation AS
SELECT *, colllocale AS colliculocale FROM server_collations WHERE collname IN ('default', 'C');

CREATE OR REPLACE TEMP VIEW pg_namespace AS
SELECT oid, name AS nspname, 10::UINTEGER AS nspowner, NULL::VARCHAR[] AS nspacl
FROM server_schemas;

CREATE OR REPLACE TEMP VIEW pg_class AS
SELECT oid, name AS relname, server_namespace_oid(schema_name) AS relnamespace,
    0::UINTEGER AS reltype, 0::UINTEGER AS reloftype, 10::UINTEGER AS relowner,
    CASE kind WHEN 'i' THEN 403 ELSE 0 END::UINTEGER AS relam,
    0::UINTEGER AS relfilenode, 0::UINTEGER AS reltablespace, 0::INTEGER AS relpages,
    (-1)::REAL AS reltuples, 0::INTEGER AS relallvisible, 0::UINTEGER AS reltoastrelid,
    has_index AS relhasindex, false AS relisshared, 'p' AS relpersistence, kind AS relkind,
    NULL::SMALLINT AS relnatts, 0::SMALLINT AS relchecks, false AS relhasrules,
    false AS relhastriggers, false AS relhassubclass, false AS relrowsecurity,
    false AS relforcerowsecurity, true AS relispopulated, 'd' AS relreplident,
    false AS relispartition, NULL::VARCHAR[] AS relacl, NULL::VARCHAR[] AS reloptions,
    NULL::VARCHAR AS relpartbound
FROM (SELECT oid, name, schema_name, kind, has_index FROM server_relations
    UNION ALL SELECT oid, name, schema_name, 'i', false FROM server_keys);

CREATE OR REPLACE TEMP VIEW server_numbered_keys AS
SELECT k.*, n.numbers FROM server_keys k
JOIN (SELECT k.oid, list(c.number ORDER BY list_position(k.names, c.name)) AS numbers
    FROM server_keys k JOIN server_columns c ON c.relation = k.relation
    WHERE list_contains(k.names, c.name) GROUP BY k.oid) n ON n.oid = k.oid;

CREATE OR REPLACE TEMP VIEW pg_constraint AS
SELECT oid, name AS conname, server_namespace_oid(schema_name) AS connamespace,
    CASE WHEN is_primary THEN 'p' ELSE 'u' END AS contype, false AS condeferrable,
    false AS condeferred, true AS convalidated, relation AS conrelid, 0::UINTEGER AS contypid,
    oid AS conindid, 0::UINTEGER AS conparentid, 0::UINTEGER AS confrelid, ' ' AS confupdtype,
    ' ' AS confdeltype, ' ' AS confmatchtype, true AS conislocal, 0::INTEGER AS coninhcount,
    true AS connoinherit, numbers AS conkey, NULL::SMALLINT[] AS confkey,
    NULL::SMALLINT[] AS confdelsetcols, NULL::VARCHAR AS conbin
FROM server_numbered_keys;

-- indkey, indcollation and indclass are lists; see vectors.rs. indoption is the text of an int2vector.
CREATE OR REPLACE TEMP VIEW pg_index AS
SELECT oid AS indexrelid, relation AS indrelid, len(numbers)::SMALLINT AS indnatts,
    len(numbers)::SMALLINT AS indnkeyatts, true AS indisunique, false AS indnullsnotdistinct,
    is_primary AS indisprimary, false AS indisexclusion, true AS indimmediate,
    false AS indisclustered, true AS indisvalid, false AS indcheckxmin, true AS indisready,
    true AS indislive, false AS indisreplident, numbers AS indkey,
    list_transform(numbers, n -> 0::UINTEGER) AS indcollation,
    list_transform(numbers, n -> 0::UINTEGER) AS indclass,
    rtrim(repeat('0 ', len(numbers))) AS indoption, NULL::VARCHAR AS indexprs,
    NULL::VARCHAR AS indpred
FROM server_numbered_keys;

CREATE OR REPLACE TEMP VIEW pg_attribute AS
SELECT relation AS attrelid, name AS attname, type AS atttypid, (-1)::INTEGER AS attstattarget,
    size AS attlen, number AS attnum, 0::INTEGER AS attndims, modifier AS atttypmod,
    'p' AS attstorage, '' AS attcompression, is_not_null AS attnotnull, false AS atthasdef,
    false AS atthasmissing, '' AS attidentity, '' AS attgenerated, false AS attisdropped,
    true AS attislocal, 0::INTEGER AS attinhcount, 0::UINTEGER AS attcollation,
    NULL::VARCHAR[] AS attacl, NULL::VARCHAR[] AS attoptions, NULL::VARCHAR[] AS attfdwoptions
FROM server_columns;

CREATE OR REPLACE TEMP VIEW pg_database AS
SELECT 5::UINTEGER AS oid, current_database() AS datname, 10::UINTEGER AS datdba,
    6::INTEGER AS encoding, 'c' AS datlocprovider, false AS datistemplate, true AS datallowconn,
    (-1)::INTEGER AS datconnlimit, 1663::UINTEGER AS dattablespace, 'C' AS datcollate,
    'C' AS datctype, NULL::VARCHAR AS daticulocale, NULL::VARCHAR AS daticurules,
    NULL::VARCHAR[] AS datacl;

CREATE OR REPLACE TEMP VIEW pg_roles AS
SELECT pg_get_userbyid(10) AS rolname, false AS rolsuper, true AS rolinherit,
    false AS rolcreaterole, false AS rolcreatedb, true AS rolcanlogin, false AS rolreplication,
    (-1)::INTEGER AS rolconnlimit, '********' AS rolpassword, NULL::TIMESTAMPTZ AS rolvaliduntil,
    false AS rolbypassrls, NULL::VARCHAR[] AS rolconfig, 10::UINTEGER AS oid;

CREATE OR REPLACE TEMP VIEW pg_user AS
SELECT rolname AS usename, oid AS usesysid, rolcreatedb AS usecreatedb, rolsuper AS usesuper
FROM pg_roles;

CREATE OR REPLACE TEMP VIEW pg_settings AS
SELECT name, setting, NULL::VARCHAR AS unit, 'string' AS vartype, 'user' AS context
FROM server_settings;

CREATE OR REPLACE TEMP VIEW pg_tables AS
SELECT schema_name AS schemaname, name AS tablename, pg_get_userbyid(10) AS tableowner,
    NULL::VARCHAR AS tablespace, has_index AS hasindexes, false AS hasrules, false AS hastriggers,
    false AS rowsecurity
FROM server_relations WHERE kind = 'r';

CREATE OR REPLACE TEMP VIEW pg_views AS
SELECT schema_name AS schemaname, name AS viewname, pg_get_userbyid(10) AS viewowner, definition
FROM server_relations WHERE kind = 'v';

CREATE OR REPLACE TEMP VIEW pg_matviews AS
SELECT schema_name AS schemaname, name AS matviewname, pg_get_userbyid(10) AS matviewowner,
    NULL::VARCHAR AS tablespace, false AS hasindexes, true AS ispopulated, definition
FROM server_relations WHERE kind = 'm';

CREATE OR REPLACE TEMP VIEW pg_indexes AS
SELECT schema_name AS schemaname, table_name AS tablename, name AS indexname,
    NULL::VARCHAR AS tablespace, pg_get_indexdef(oid) AS indexdef
FROM server_keys;

CREATE OR REPLACE TEMP VIEW pg_stat_user_tables AS
SELECT oid AS relid, schema_name AS schemaname, name AS relname, NULL::BIGINT AS n_live_tup
FROM server_relations WHERE kind <> 'v';

CREATE OR REPLACE TEMP VIEW pg_stat_activity AS
SELECT 5::UINTEGER AS datid, current_database() AS datname, pid, NULL::INTEGER AS leader_pid,
    CASE usename WHEN pg_get_userbyid(10) THEN 10 END::UINTEGER AS usesysid, usename,
    application_name, client_addr, NULL::VARCHAR AS client_hostname, client_port, backend_start,
    NULL::TIMESTAMPTZ AS xact_start, query_start,
    CASE WHEN is_active THEN query_start END AS state_change,
    CASE WHEN is_queued THEN 'Queue' END AS wait_event_type,
    CASE WHEN is_queued THEN 'Slot' END AS wait_event,
    CASE WHEN is_active THEN 'active' ELSE idle_state END AS state,
    NULL::BIGINT AS backend_xid, NULL::BIGINT AS backend_xmin, NULL::BIGINT AS query_id, query,
    'client backend' AS backend_type, protocol
FROM server_backends;

CREATE OR REPLACE TEMP MACRO server_cancel_backend(id) AS server_cancel(id::INTEGER);
CREATE OR REPLACE TEMP MACRO pg_cancel_backend(id) AS
    error('pg_cancel_backend must be a column of the outermost SELECT, without LIMIT or DISTINCT: '
        || 'use SELECT pg_cancel_backend(pid) FROM (subquery)')::BOOLEAN;
CREATE OR REPLACE TEMP MACRO pg_terminate_backend(id) AS
    error('pg_terminate_backend is not supported: use pg_cancel_backend')::BOOLEAN;
CREATE OR REPLACE TEMP MACRO version() AS 'PostgreSQL ' || current_setting('server_version');
CREATE OR REPLACE TEMP MACRO current_database() AS server_database(true);
CREATE OR REPLACE TEMP MACRO current_schema() AS 'public';
CREATE OR REPLACE TEMP MACRO current_schemas(with_implicit) AS
    string_to_array(CASE WHEN with_implicit THEN 'pg_catalog' || chr(0) ELSE '' END
        || server_search_path(chr(0)), chr(0));
CREATE OR REPLACE TEMP MACRO current_setting(name) AS server_setting(name, false);
CREATE OR REPLACE TEMP MACRO current_setting(name, may_be_missing) AS
    server_setting(name, may_be_missing);
CREATE OR REPLACE TEMP MACRO pg_get_userbyid(role) AS current_setting('session_authorization');
CREATE OR REPLACE TEMP MACRO pg_is_in_recovery() AS false;
CREATE OR REPLACE TEMP MACRO pg_advisory_unlock_all() AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_encoding_to_char(code) AS CASE WHEN code = 6 THEN 'UTF8' END;
CREATE OR REPLACE TEMP MACRO pg_my_temp_schema() AS 0::UINTEGER;
CREATE OR REPLACE TEMP MACRO pg_is_other_temp_schema(id) AS false;
CREATE OR REPLACE TEMP MACRO pg_type_is_visible(id) AS true;
CREATE OR REPLACE TEMP MACRO pg_collation_is_visible(id) AS true;
CREATE OR REPLACE TEMP MACRO pg_relation_is_publishable(id) AS false;
CREATE OR REPLACE TEMP MACRO pg_tablespace_location(id) AS '';
CREATE OR REPLACE TEMP MACRO pg_get_viewdef(id) AS server_view_definition(id::VARCHAR);
CREATE OR REPLACE TEMP MACRO pg_get_viewdef(id, is_pretty) AS pg_get_viewdef(id);
CREATE OR REPLACE TEMP MACRO pg_get_expr(expression, id) AS expression::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_get_expr(expression, id, is_pretty) AS expression::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_get_partkeydef(id) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_get_serial_sequence(relation, attribute) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_get_constraintdef(id) AS server_key_definition(id, false, 0);
CREATE OR REPLACE TEMP MACRO pg_get_constraintdef(id, is_pretty) AS pg_get_constraintdef(id);
CREATE OR REPLACE TEMP MACRO pg_get_indexdef(id) AS server_key_definition(id, true, 0);
CREATE OR REPLACE TEMP MACRO pg_get_indexdef(id, number, is_pretty) AS
    server_key_definition(id, true, number);
CREATE OR REPLACE TEMP MACRO server_successor(number) AS number + 1;
CREATE OR REPLACE TEMP MACRO _pg_expandarray(items) AS
    unnest(list_transform(items, (item, number) -> {'x': item, 'n': number::INTEGER}));
CREATE OR REPLACE TEMP MACRO obj_description(id) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO obj_description(id, catalog) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO shobj_description(id, catalog) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO col_description(id, number) AS NULL::VARCHAR;
CREATE OR REPLACE TEMP MACRO pg_stat_get_numscans(id) AS NULL::BIGINT;
CREATE OR REPLACE TEMP MACRO pg_table_size(id) AS NULL::BIGINT;
CREATE OR REPLACE TEMP MACRO pg_relation_size(id) AS NULL::BIGINT;
CREATE OR REPLACE TEMP MACRO pg_total_relation_size(id) AS NULL::BIGINT;
CREATE OR REPLACE TEMP MACRO pg_database_size(id) AS NULL::BIGINT;
CREATE OR REPLACE TEMP MACRO pg_size_pretty(bytes) AS bytes::VARCHAR || ' bytes';
CREATE OR REPLACE TEMP MACRO server_has_privilege(privilege) AS
    regexp_like(privilege, '(?i)select|usage|connect')
    OR current_setting('default_transaction_read_only') = 'off';
CREATE OR REPLACE TEMP MACRO has_table_privilege(object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_table_privilege(role, object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_any_column_privilege(object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_any_column_privilege(role, object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_schema_privilege(object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_schema_privilege(role, object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_database_privilege(object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO has_database_privilege(role, object, privilege) AS server_has_privilege(privilege);
CREATE OR REPLACE TEMP MACRO array_upper(items, dimension) AS
    nullif(array_length(items, dimension)::BIGINT, 0);
CREATE OR REPLACE TEMP MACRO array_lower(items, dimension) AS sign(array_upper(items, dimension))::BIGINT;
CREATE OR REPLACE TEMP MACRO server_json_member(key, value) AS
    concat(to_json(key), ':', coalesce(to_json(value)::VARCHAR, 'null'));
CREATE OR REPLACE TEMP MACRO json_build_object(a, b) AS concat('{', server_json_member(a, b), '}');
CREATE OR REPLACE TEMP MACRO json_build_object(a, b, c, d) AS
    concat('{', server_json_member(a, b), ',', server_json_member(c, d), '}');
CREATE OR REPLACE TEMP MACRO parse_ident(name) AS
    list_transform(regexp_extract_all(name, '"[^"]*"|[^."]+'),
        part -> CASE WHEN part LIKE '"%' THEN replace(part, '"', '') ELSE lower(part) END);
CREATE OR REPLACE TEMP MACRO quote_ident(name) AS server_quote_ident(name::VARCHAR);
