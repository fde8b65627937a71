package manual

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/need"
)

const (
	appWrite    = "example-application.md: Write the application"
	appDescribe = "own-application.md: Describe it"
	appRelease  = "own-application.md: Release it"
	appLook     = "own-application.md: Look around"
	appMigrate  = "change-an-application.md: Change the schema"
	appFail     = "change-an-application.md: When a migration fails"
	appRollBack = "change-an-application.md: Roll back"
	appUndo     = "change-an-application.md: Undo a migration"
	appRemove   = "change-an-application.md: Remove everything"
)

var appSections = []string{
	appWrite, appDescribe, appRelease, appLook, appMigrate, appFail, appRollBack, appUndo, appRemove,
}

const (
	getNotes = "curl -m 20 -H 'Host: notes.internal' 10.0.0.1"
	// appImages prints the number of different images among the web server, the worker and the nightly command.
	appImages = `(drover job inspect notes; drover job inspect notes-report) | grep -o '"drover.local/[^"]*"' | ` +
		`sort -u | wc -l`
	appAllocs = `drover ps notes -t '{{if eq .DesiredStatus "run"}}{{.ID}}{{end}}' | sort | xargs`
)

// ownApplication follows own-application.md and the guides after it with Buildah, and the host's Django and PostgreSQL.
func ownApplication(l *lab, _ section) {
	dir, python := postgresDir(l), djangoFiles(l)
	compose := cmp.Or(os.Getenv("PEERS_BIN"), "/usr/bin") + "/docker-compose"
	for _, program := range []string{"buildah", compose} {
		if _, err := exec.LookPath(program); err != nil {
			need.Missing(l.t, "the program "+program)
		}
	}
	m := l.form(inForeground, 3)[0]

	m.sh("export DROVER_BUILDER=buildah BUILDAH_ISOLATION=chroot STORAGE_DRIVER=vfs") // these work in a container
	importPostgres(m, dir)
	m.importStandIn("debian:12-slim", image.Config{ // it has the packages already
		Entrypoint: []string{}, Env: []string{"PATH=/usr/bin:/bin"}, Links: map[string]string{"/bin/apt-get": "true"},
	}, python...)
	m.sh("buildah tag $(buildah pull -q docker-archive:stand-in.tar) docker.io/library/debian:12-slim")
	m.sh("mkdir project && export PROJECT=project")

	serves := func(want string) { m.shows(l.fill(getNotes), want) }
	m.follow(readSection(l.t, appWrite, appDescribe)...)
	m.shows(compose+" config", "before: django-admin migrate")
	m.follow(readSection(l.t, appRelease, appLook)...)
	serves(`"words": 2}`)
	m.shows("drover logs notes-report", "notes: 1")
	m.shows(l.fill("curl -i -H 'Host: www.notes.internal' 10.0.0.1/a"), `^Location: http://notes\.internal/a`)
	m.sh(". ./db.env && ! drover job inspect notes | grep $POSTGRES_PASSWORD")

	visitor := m.start("visitor.log", l.fill("until [ -e ~/done ]; do "+getNotes+" >/dev/null || exit; sleep .1; done"))
	m.follow(readSection(l.t, appMigrate)...)
	serves(`"author": null`)
	m.shows(appImages, "^1$")

	before, failing := m.sh(appAllocs), readSection(l.t, appFail)
	m.follow(failing[0])
	m.refuses(failing[1].text, `relation "ntoes" does not exist`)
	l.executed[failing[1]] = true
	serves(`"author": null`)
	m.follow(failing[2:]...)
	if after := m.sh(appAllocs); after != before {
		l.t.Errorf("the allocations changed from %s to %s", before, after)
	}

	m.sh("drover image prune --min-age 0")
	m.follow(readSection(l.t, appRollBack)...)
	serves(`"words": 2}`)
	m.shows(appImages, "^1$")

	m.sh("cp *.env ~") // the pipeline's checkout has none
	releaseFromCI(m)
	m.sh("cp ~/*.env .")
	serves(`"author": null`)
	m.sh("touch ~/done")
	if code, err := m.wait(visitor); code != 0 || err != nil {
		l.t.Errorf("a request failed (%v): %s", err, m.output("visitor.log", 0))
	}

	undo := readSection(l.t, appUndo)
	m.follow(undo[:3]...)
	serves(`"id": 1, "words": 2`)
	m.follow(undo[3:]...)
	serves(`"body": "hello world"`)
	m.shows("drover volume snapshot list notes_db", "before-restore-")

	remove := readSection(l.t, appRemove)[0]
	m.sh(remove.text + " --yes")
	l.executed[remove] = true
	m.shows("(drover job list -o name; drover volume list -o name; drover var list -o name) | wc -l", "^0$")
	deployDirectory(m)
}

// releaseFromCI runs the command of deploy-from-ci.md in a checkout without env files, with a new secret key.
func releaseFromCI(m *machine) {
	token := tokenSecret.FindStringSubmatch(m.sh("drover acl token create --name pipeline --policy ci"))[1]
	m.sh("echo rotated | drover job env set notes SECRET_KEY=-")

	m.sh(`(export DROVER_ADDR=https://10.0.0.1:4646 DROVER_CACERT="$(drover operator ca cert)" DROVER_TOKEN=` + token +
		`; rm *.env; drover apply -f . --wait --timeout 20m)`)
	m.shows(`drover exec --task worker notes -- sh -c 'echo $SECRET_KEY'`, "^rotated$")
}

// deployDirectory runs the first command of builds.md, and a build that fails.
func deployDirectory(m *machine) {
	m.sh(`printf 'FROM docker.io/library/debian:12-slim\nCMD ["hello"]\n' >Dockerfile`)
	m.sh("drover deploy . --name shop --port 8080")
	m.sh("drover deploy . --name shop | grep unchanged")
	m.refuses("drover deploy --name shop --before 'echo no schema; exit 1'", "no schema")
	m.refuses("echo 'RUN no-such-program' >>Dockerfile && drover deploy . --name shop", "no-such-program: not found")
}

// djangoFiles returns the files of the host's Python, Django and gunicorn.
func djangoFiles(l *lab) []string {
	const modules = "/usr/lib/python3/dist-packages/"
	for _, name := range []string{"django", "gunicorn", "psycopg2"} {
		if _, err := os.Stat(modules + name); err != nil {
			need.Missing(l.t, "the packages python3-django, gunicorn and python3-psycopg2")
		}
	}
	python, err := filepath.EvalSymlinks("/usr/bin/python3")
	l.check(err)
	library := "/usr/lib/" + filepath.Base(python)

	paths := []string{"/bin/sh", "/bin/true", "/usr/bin/python3", "/usr/bin/gunicorn", "/usr/bin/django-admin",
		"/usr/share/zoneinfo"}
	patterns := []string{library + "/*.py", library + "/*/__init__.py", library + "/lib-dynload/*.so",
		modules + "psycopg2/*"} // shared libraries get their dependencies only if they are listed
	for name := range strings.FieldsSeq("[Dd]jango gunicorn asgiref sqlparse pytz pkg_resources packaging") {
		patterns = append(patterns, modules+name, modules+name+"-*-info")
	}
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern) // the patterns are valid
		for _, path := range matches {
			if strings.HasPrefix(path, library) {
				path = strings.TrimSuffix(path, "/__init__.py") // the whole package
			}
			paths = append(paths, path)
		}
	}
	return paths
}
