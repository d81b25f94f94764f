//! Reads tables of PostgreSQL servers.
