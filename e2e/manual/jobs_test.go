package manual

import (
	"path/filepath"

	"github.com/drover-io/drover/internal/testing/image"
)

// importNginx imports examples/hello under the given tags of nginx, because the machines cannot reach a registry. Like
// nginx, the image serves HTTP on port 80.
func importNginx(m *machine, tags ...string) {
	for _, tag := range tags {
		config := image.Config{Env: []string{"HELLO_ADDR=:80", "HELLO_VERSION=" + tag}}
		img, err := image.Build(filepath.Join(env.bin, "hello"), config)
		m.lab.check(err)
		m.lab.check(image.WriteTar(img, filepath.Join(m.Dir, "home", "nginx.tar"), "nginx:"+tag))
		m.sh("drover image import nginx.tar")
	}
}

// provideNginx imports the image that the example jobs of several pages run.
func provideNginx(m *machine) { importNginx(m, "1.27") }

// deploymentSections returns the sections of deployments.md, which continue one example.
func deploymentSections() []string {
	return []string{
		"deployments.md: Rolling updates", "deployments.md: Canary deployments",
		"deployments.md: Manual rollback", "deployments.md: Deploying from CI",
	}
}

// deployVersions runs a rolling update, a canary deployment and a rollback.
func deployVersions(l *lab, s section) {
	server := l.form(inForeground, 3)[0]
	server.writePageFiles("deployments.md")
	importNginx(server, "1.27", "1.28", "1.29")
	server.follow(s.runnable()...)
	server.shows("drover job inspect site", `nginx:1\.28`)
}

// restartJob runs a rolling restart.
func restartJob(l *lab, s section) {
	server := l.form(inForeground, 3)[0]
	server.writePageFiles("restarts.md")
	provideNginx(server)
	server.follow(s.runnable()...)
	server.shows(`drover service list`, `^web .* 3 of 3 `)
}
