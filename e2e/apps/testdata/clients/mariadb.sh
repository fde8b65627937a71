sql() { mariadb -h mariadb -u app -p"$PASSWORD" --connect-timeout=3 -Ne "$1" app; }

setup() { sql 'CREATE TABLE IF NOT EXISTS writes (n int)'; }
put() { sql "INSERT INTO writes VALUES ($1)"; }
list() { sql 'SELECT n FROM writes'; }
