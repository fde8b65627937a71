package manual

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/testing/image"
)

// prepare creates the state that a page assumes, in addition to the files in testdata/home.
var prepare = map[string]func(*machine){
	"api.md":                 runWeb,
	"cluster-snapshots.md":   runHello,
	"ingress.md":             runShop,
	"ingress-requests.md":    runShop,
	"tasks.md":               runHello,
	"autoscaling.md":         provideNginx,
	"containers.md":          provideNginx,
	"deploy-an-image.md":     func(m *machine) { importNginx(m, "1.27", "1.28") },
	"health-checks.md":       provideNginx,
	"ingress-middlewares.md": provideNginx,
	"job-env.md":             runHello,
	"job-files.md":           provideNginx,
	"kubernetes-updates.md":  runMigration,
}

func runHello(m *machine) {
	m.sh("drover job init && drover job run --detach hello.nomad.hcl")
	m.shows("drover alloc logs hello", "hello number 1")
	m.lab.values["8f3c"] = m.sh("drover ps -o name hello")[:8]
}

func runWeb(m *machine) {
	m.sh("drover var put app/db password=x && drover job run --detach web.nomad.hcl")
}

func runShop(m *machine) { m.sh("drover job run --var hello=" + env.bin + "/hello ingress.nomad.hcl") }

func runMigration(m *machine) {
	m.importStandIn("migrate:1", image.Config{}, "/bin/sh")
	m.sh("drover apply -f k8s/ --stack shop --wait")
}

// saveImage writes app.tar, as `docker save` does. The image has no shell.
func saveImage(m *machine) {
	img, err := image.Build(filepath.Join(env.bin, "hello"), image.Config{})
	m.lab.check(err)
	m.lab.check(image.WriteTar(img, filepath.Join(m.Dir, "home", "app.tar"), "app:1"))
}

// TestPages runs the ordinary commands of each page in a new root session on a server.
func TestPages(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	members := l.form(inForeground, 3)
	server := members[0]
	l.values["<node>"] = members[2].Name
	l.values["10.0.0.5"] = members[2].IP.String() // a file server, which creating a volume does not contact
	commands := slices.DeleteFunc(allCommands(t), func(c command) bool { return !byTestPages(c) })
	for len(commands) > 0 {
		page, n := commands[0].page, 1
		for n < len(commands) && commands[n].page == page {
			n++
		}
		t.Run(page, func(sub *testing.T) {
			l.t = sub
			defer func() { l.t = t }()
			server.newSession()
			server.writePageFiles(page)
			server.sh("for job in $(drover job list -o name); do drover job delete $job || exit; done")
			if prepare := prepare[page]; prepare != nil {
				prepare(server)
			}
			server.follow(commands[:n]...)
			server.newSession()
			l.healthy(members...)
		})
		commands = commands[n:]
	}
}
