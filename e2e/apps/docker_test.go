package apps

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/pause"
)

// project is a directory of testdata/compose. Its observe.sh has a function for each service.
type project struct {
	name        string
	services    int           // that print "done"
	linger      time.Duration // how long it then keeps running, so that unwanted restarts show
	twice       bool          // it is removed and started again
	differences map[string]difference
}

func (p project) String() string { return p.name }

func projects() []project {
	const netRaw = "The default capabilities lack `NET_RAW`"
	return []project{
		{name: "defaults", services: 2, differences: map[string]difference{
			"plain/capabilities": {"00000000a80405fb", netRaw},
			"plain/pids":         {"4096", "limited to 4096 processes"},
		}},
		{name: "options", services: 3},
		{name: "lifecycle", services: 8, linger: 45 * time.Second},
		{name: "network", services: 2},
		{name: "storage", services: 3, twice: true},
	}
}

// platform has the commands that manage a project.
type platform struct {
	name                   string
	shell                  func(ctx context.Context, dir, commands string) (string, error)
	up, logs, stop, remove string

	dir, output string // the project's directory, and the output of up
	seen        observations
}

func TestDocker(t *testing.T) {
	all := selected(t, "docker", projects())
	manual, err := os.ReadFile("../../docs/reference/compose-differences.md")
	if err != nil {
		t.Fatal(err)
	}

	c := newCluster(t, 0)
	e := startEngine(t, c)

	for _, p := range all {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			docker := &platform{name: "Docker", shell: e.shell, up: "docker-compose up --detach",
				logs: "docker-compose logs --no-log-prefix", stop: "docker-compose stop", remove: "docker-compose down"}
			drover := &platform{name: "Drover", shell: c.shell, up: "drover apply -f compose.yml",
				logs: "drover job logs --all " + p.name, stop: "drover job stop " + p.name,
				remove: "drover job delete " + p.name}

			var both errgroup.Group
			for _, on := range []*platform{docker, drover} {
				on.dir = c.copyProject(t, on.name, filepath.Join("testdata/compose", p.name), "compose.yml")
				both.Go(func() error { return on.observe(t.Context(), p) })
			}
			if err := both.Wait(); err != nil {
				t.Fatalf("%v\n%s%s", err, drover.output, c.describe(t.Context(), p.name))
			}

			for _, fault := range compare(docker.seen, drover.seen, drover.output+string(manual), p.differences) {
				t.Error(fault)
			}
			if t.Failed() {
				t.Log(drover.output)
			}

			t.Logf("%d observations, of which %d may differ with a note", len(docker.seen), len(p.differences))
			if os.Getenv("V") != "" {
				for _, name := range slices.Sorted(maps.Keys(docker.seen)) {
					t.Logf("%s = %s", name, docker.seen[name])
				}
			}
		})
	}
}

func (on *platform) observe(ctx context.Context, p project) error {
	rounds := []string{""}
	if p.twice {
		rounds = append(rounds, "again/")
	}

	on.seen = observations{}
	for _, prefix := range rounds {
		logs, err := on.runOnce(ctx, p)
		if err != nil {
			return fmt.Errorf("on %s: %w", on.name, err)
		}
		for name, value := range parseObservations(logs) {
			on.seen[prefix+name] = value
		}
	}
	return nil
}

// runOnce starts the project, stops it when its services are done, and removes it. It returns the containers' output.
func (on *platform) runOnce(ctx context.Context, p project) (logs string, err error) {
	out, err := on.shell(ctx, on.dir, on.up)
	if err != nil {
		return "", err
	}
	on.output += out

	err = eventually(ctx, func(ctx context.Context) error {
		logs, err := on.shell(ctx, on.dir, on.logs)
		done := parseObservations(logs)
		maps.DeleteFunc(done, func(name, _ string) bool { return !strings.HasSuffix(name, "/done") })
		if err == nil && len(done) != p.services {
			err = fmt.Errorf("%d of %d services are done:\n%s", len(done), p.services, logs)
		}
		return err
	})
	if err != nil {
		return "", err
	}

	if err := pause.For(ctx, p.linger); err != nil {
		return "", err
	}
	return on.shell(ctx, on.dir, on.stop+"\n"+on.logs+"\n"+on.remove)
}
