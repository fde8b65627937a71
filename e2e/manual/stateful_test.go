package manual

import (
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/testing/image"
)

const (
	postgresRun     = "stateful.md: Run PostgreSQL"
	postgresConnect = "stateful.md: Connect from another job"
	postgresDump    = "stateful.md: Back up and restore"
	postgresFiles   = "stateful.md: Copy the volume's files"
	postgresUpdate  = "stateful.md: Update PostgreSQL"
	postgresMove    = "stateful.md: Move the database to another node"
	postgresRecover = "stateful.md: Recover from a lost node"
)

var statefulSections = []string{
	postgresRun, postgresConnect, postgresDump, postgresFiles, postgresUpdate, postgresMove, postgresRecover,
}

// postgresEntrypoint does what the page relies on in the official image: it initializes an empty data directory with
// POSTGRES_PASSWORD, requires that password over the network, and runs the server as an unprivileged user.
const postgresEntrypoint = `set -e
[ "$1" = postgres ] || exec "$@"
if [ "$USER" != postgres ]; then
  chown -R postgres "$PGDATA" /var/run/postgresql
  chmod 700 "$PGDATA"
  USER=postgres exec setpriv --reuid 999 --regid 999 --clear-groups /bin/sh "$0" "$@"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  echo "${POSTGRES_PASSWORD:?}" >/tmp/password
  initdb --no-sync --pwfile /tmp/password
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -h '*'
`

// stateful follows stateful.md with the host's PostgreSQL, and checks after each step that the data is intact.
func stateful(l *lab, _ section) {
	dir := postgresDir(l)
	const psql = "drover exec postgres -- psql -U postgres -Atc "
	m := l.form(inForeground, 3)
	admin := m[2]
	importPostgres(admin, dir)
	admin.writePageFiles("stateful.md")
	admin.sh(`sed -i 's/"5m"/"30s"/' postgres.nomad.hcl`) // shortens failover_after
	intact := func() { admin.shows(psql+"'TABLE notes'", `\Ahello$`) }

	admin.follow(readSection(l.t, postgresRun, postgresConnect)...)
	intact()
	for _, name := range []string{postgresDump, postgresFiles} {
		for _, c := range readSection(l.t, name) {
			admin.follow(c)
			backedUp := strings.Contains(c.code(), "pg_dump") || strings.Contains(c.code(), "volume export")
			if backedUp {
				admin.shows(psql+"'DELETE FROM notes'", "DELETE 1")
			}
		}
		intact()
	}
	for _, name := range []string{postgresUpdate, postgresMove} {
		admin.follow(readSection(l.t, name)...)
		intact()
	}
	admin.shows("drover volume status pgdata -t '{{.Replication.Verified}}'", "[1-9]")
	l.check(m[1].Crash())
	admin.shows("drover node status n2 -t '{{.Status}}'", "down")
	admin.sh("timeout 120 sh -c 'until drover volume status pgdata | grep -q \"^Last failover\"; do sleep 1; done'")
	admin.follow(readSection(l.t, postgresRecover)...)
	intact()
}

// postgresDir returns the directory of the host's PostgreSQL, or skips the test.
func postgresDir(l *lab) string {
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if len(installed) == 0 {
		l.t.Skip("needs the package postgresql")
	}
	return filepath.Dir(filepath.Dir(installed[0]))
}

// importPostgres imports stand-ins for the page's images, made from the installation in dir.
func importPostgres(m *machine, dir string) {
	paths := []string{"/bin/sh", "/bin/chown", "/bin/chmod", "/usr/bin/setpriv", "/usr/share/zoneinfo/UTC",
		"/usr/share/postgresql/" + filepath.Base(dir), dir + "/lib/plpgsql.so", dir + "/lib/dict_snowball.so"}
	for _, program := range []string{"postgres", "initdb", "psql", "pg_isready", "pg_dump", "pg_restore"} {
		paths = append(paths, dir+"/bin/"+program)
	}
	m.importStandIn("postgres:17.5", image.Config{
		Entrypoint: []string{"/bin/sh", "/entrypoint.sh"},
		Cmd:        []string{"postgres"},
		Env:        []string{"PATH=" + dir + "/bin:/usr/bin:/bin", "PGDATA=/var/lib/postgresql/data"},
		StopSignal: "SIGINT",
		Files: map[string]string{
			"/entrypoint.sh":            postgresEntrypoint,
			"/etc/passwd":               "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n",
			"/var/run/postgresql/.keep": "",
		},
	}, paths...)
	m.sh("drover image import stand-in.tar --name postgres:17.6")
}
