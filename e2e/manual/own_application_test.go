package manual

import (
	"os/exec"

	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
)

const (
	appDatabase = "own-application.md: Start the database"
	appWrite    = "own-application.md: Write the application"
	appDeploy   = "own-application.md: Deploy it"
	appMigrate  = "own-application.md: Change the schema"
	appFail     = "own-application.md: When a migration fails"
	appConsole  = "own-application.md: Open a console"
	appRollBack = "own-application.md: Roll back"
)

var appSections = []string{appDatabase, appWrite, appDeploy, appMigrate, appFail, appConsole, appRollBack}

// ownApplication follows own-application.md with Buildah and the host's PostgreSQL.
func ownApplication(l *lab, _ section) {
	dir := postgresDir(l)
	if _, err := exec.LookPath("buildah"); err != nil {
		need.Missing(l.t, "the package buildah")
	}
	m := l.form(inForeground, 3)[0]

	m.sh("export DROVER_BUILDER=buildah BUILDAH_ISOLATION=chroot STORAGE_DRIVER=vfs") // these work in a container
	importPostgres(m, dir)
	m.sh("buildah tag $(buildah pull -q docker-archive:stand-in.tar) docker.io/library/postgres:17.5")
	m.importStandIn("busybox:1.37-musl", image.Config{}, "/bin/busybox")
	m.sh("buildah tag $(buildah pull -q docker-archive:stand-in.tar) docker.io/library/busybox:1.37-musl")

	serves := func(want string) { m.shows(l.fill("curl -H 'Host: notes.internal' 10.0.0.1"), `\A`+want+`$`) }
	m.follow(readSection(l.t, appDatabase, appWrite, appDeploy)...)
	serves("hello")
	m.sh("! drover job inspect notes | grep $password")
	m.follow(readSection(l.t, appMigrate)...)
	serves(`hello\|ada`)

	const containers = `drover ps notes -t '{{if eq .DesiredStatus "run"}}{{.ID}}{{end}}' | sort | xargs`
	before := m.sh(containers)
	m.follow(readSection(l.t, appFail)...)
	m.sh("drover deploy ./notes --env-file notes/.env | grep unchanged")
	m.refuses("echo DATABASE_URL=wrong | drover deploy --name notes --env-file -", "psql")
	m.refuses("echo 'RUN no-such-program' >>notes/Dockerfile && drover deploy ./notes", "no-such-program: not found")
	if after := m.sh(containers); after != before {
		l.t.Errorf("the allocations changed from %s to %s", before, after)
	}

	m.follow(readSection(l.t, appConsole)...)
	serves(`HELLO\|ada`)
	m.sh("drover image prune --min-age 0 && buildah rmi --all --force")
	m.follow(readSection(l.t, appRollBack)...)
	serves("HELLO")
}
