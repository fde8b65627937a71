// Package postgres runs the host's PostgreSQL, as Debian installs it, on a volume of a testbed. The drills, the
// benchmarks and the demo use it.
//
// The database is a singleton of the exec driver. Its clients are the programs psql, pgbench and pg_amcheck, which find
// it through its service. A Load records each commit that the database has acknowledged, so that Verify can tell which
// of them a fault has lost.
package postgres
