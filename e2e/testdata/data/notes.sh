# An application that keeps notes in SQLite, and runs the SQL that is posted to /cgi-bin/sql.
#
# SCHEMA=2 renames a column at startup, after which SCHEMA=1 cannot start.
# CRASH=start exits after the migration, and CRASH=note once there is the note "crash".
set -e
cat >/tmp/sql <<'END'
#!/bin/sh
exec sqlite3 -bail -cmd '.timeout 10000' /data/notes.db "$@"
END
mkdir -p /tmp/www/cgi-bin
cat >/tmp/www/cgi-bin/sql <<'END'
#!/bin/sh
if rows=$(/tmp/sql "$(cat)" 2>&1); then status=ok; else status=failed; fi
printf 'Content-Type: text/plain\r\n\r\n%s %s' "$status" "$rows"
END
chmod +x /tmp/sql /tmp/www/cgi-bin/sql

/tmp/sql 'PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS notes (body)'
if [ "$SCHEMA" = 1 ]; then
  /tmp/sql 'SELECT count(body) FROM notes'
elif /tmp/sql 'SELECT count(body) FROM notes' 2>/dev/null; then
  /tmp/sql 'ALTER TABLE notes RENAME body TO text'
fi
[ "$CRASH" != start ]

trap 'sleep "${STOP_SECONDS:-0}"; exit' TERM # it keeps accepting writes meanwhile
httpd -f -p 8080 -h /tmp/www &
until [ "$CRASH" = note ] && /tmp/sql 'SELECT text FROM notes' | grep -qx crash; do sleep 0.2; done
sleep 1 # for the response
exit 1
