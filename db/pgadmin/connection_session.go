package pgadmin

// FixedSettings is a script that makes a session independent of how the server, the database or the login is set to
// display and parse values. A transaction's isolation is fixed too, because a read after a lock must see the latest rows.
//
// The client's encoding becomes that of the database, so Postgres converts no text.
const FixedSettings = `SET timezone = 'UTC'; SET datestyle = 'ISO, MDY'; SET intervalstyle = 'postgres';
	SET bytea_output = 'hex'; SET extra_float_digits = 1; SET quote_all_identifiers = off;
	SET standard_conforming_strings = on; SET array_nulls = on; SET transform_null_equals = off;
	SET default_transaction_isolation = 'read committed';
	SELECT set_config('client_encoding', current_setting('server_encoding'), false); ` + DurableCommits

// DurableCommits is a statement that makes a session's commits wait for the disk and for a synchronous standby, whatever
// the default is. Only remote_apply is kept, because it waits for more.
const DurableCommits = `SELECT pg_catalog.set_config('synchronous_commit',
	CASE pg_catalog.current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, false)`

// NoTimeouts lifts the operator's timeouts for a session, except that for locks. Only Postgres 17 and newer have transaction_timeout.
const NoTimeouts = `SET statement_timeout = 0; SET idle_session_timeout = 0; SET idle_in_transaction_session_timeout = 0;
	SELECT pg_catalog.set_config('transaction_timeout', '0', false) WHERE pg_catalog.current_setting('transaction_timeout', true) IS NOT NULL`
