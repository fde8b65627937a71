sql() { PGPASSWORD=$PASSWORD PGCONNECT_TIMEOUT=3 psql -h "$1" -U postgres -Atc "$2"; }

setup() { sql postgres 'CREATE TABLE IF NOT EXISTS writes (n int)'; }
put() { sql postgres "INSERT INTO writes VALUES ($1)"; }

# A row counts if both servers have it.
list() { { sql postgres 'TABLE writes'; sql postgres-standby 'TABLE writes'; } | sort | uniq -d; }
