package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	examples = "../../examples/apps"

	// writeback is the time after which Linux has written a file that was not synced, with a margin.
	writeback = 45 * time.Second
	// maxUnreported is how long an application may refuse writes before `drover health` must name it.
	maxUnreported = time.Minute
	// maxFailover is how long a clustered application may refuse writes while one member at a time is replaced.
	maxFailover = 45 * time.Second
)

// application is a directory of examples/apps. Its job and its script in testdata/clients have the same name.
type application struct {
	name, file string
	clustered  bool // accepts writes while one of its members is down
	pinned     bool // has directory volumes, which a drain cannot move
	unsynced   bool // acknowledges writes before they are on disk

	dir         string
	commands    []string // from the file's first comment; the last one runs the application
	writes      ledger
	stopWriting context.CancelFunc
}

func (a *application) String() string { return a.name }

func applications() []*application {
	return []*application{
		{name: "bind", file: "compose.yml", pinned: true},
		{name: "etcd", file: "etcd.yaml", clustered: true},
		{name: "influxdb", file: "influxdb.nomad.hcl"},
		{name: "mariadb", file: "mariadb.yaml"},
		{name: "mosquitto", file: "compose.yml", pinned: true, unsynced: true},
		{name: "postgres", file: "postgres.nomad.hcl"},
		{name: "rabbitmq", file: "deploy.sh"},
		{name: "redis", file: "redis.nomad.hcl"},
		{name: "registry", file: "deploy.sh", unsynced: true},
		{name: "sentinel", file: "sentinel.yaml", clustered: true},
		{name: "wordpress", file: "compose.yml", pinned: true, unsynced: true},
	}
}

func TestEveryExampleIsTested(t *testing.T) {
	entries, err := os.ReadDir(examples)
	must(t, err)
	for _, e := range entries {
		if e.IsDir() && !slices.Contains(names(applications()), e.Name()) {
			t.Errorf("add the example %s to applications()", e.Name())
		}
	}
}

// exampleCommands returns the commands in the first comment of an example.
func exampleCommands(t *testing.T, file string) (commands []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if command, ok := strings.CutPrefix(line, "#   "); ok {
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	return commands
}

// scenario runs all applications on the servers of one cluster. A worker, which never fails, runs their clients.
type scenario struct {
	*cluster
	clients    *clients
	apps       []*application // those that have not failed
	started    time.Time      // when all had accepted a write
	background sync.WaitGroup
}

func TestApplications(t *testing.T) {
	s := &scenario{apps: selected(t, "applications", applications())}
	s.cluster = newCluster(t, 1)
	s.clients = startClients(t, s.cluster)
	t.Cleanup(s.background.Wait)
	s.start(t)

	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"update", s.update},
		{"drain", s.drain},
		{"reboot", s.reboot},
		{"power cut", s.cutPower},
		{"delete and run", s.deleteAndRun},
	} {
		completed := false
		t.Run(step.name, func(t *testing.T) {
			step.do(t)
			completed = true
		})
		if !completed {
			return
		}
	}
}

// start runs the applications, and writes to them until the test ends.
func (s *scenario) start(t *testing.T) {
	for _, a := range s.apps {
		a.dir = s.copyProject(t, "drover", filepath.Join(examples, a.name), a.file)
		a.commands = exampleCommands(t, filepath.Join(a.dir, a.file))
	}

	s.each(t, func(ctx context.Context, a *application) error {
		ctx, a.stopWriting = context.WithCancel(ctx)
		if _, err := s.shell(ctx, a.dir, strings.Join(a.commands, "\n")); err != nil {
			return err
		}
		if err := eventually(ctx, func(ctx context.Context) error { return s.clients.setup(ctx, a.name) }); err != nil {
			return err
		}

		s.background.Go(func() { s.clients.keepWriting(ctx, a.name, &a.writes) })
		return nil
	})

	watched := slices.Clone(s.apps)
	s.background.Go(func() { s.watchHealth(t.Context(), watched) })
	s.verify(t, "start", false)
	s.started = time.Now()
}

// each calls do for all applications at once. It removes those that fail, so that the others can continue.
func (s *scenario) each(t *testing.T, do func(context.Context, *application) error) {
	t.Helper()
	var running sync.WaitGroup
	failed := make([]bool, len(s.apps))
	for i, a := range s.apps {
		running.Go(func() {
			if err := do(t.Context(), a); err != nil {
				failed[i] = true
				t.Errorf("%s: %v\n%s", a, err, s.describe(t.Context(), a.name))
			}
		})
	}
	running.Wait()

	for i, a := range slices.Backward(s.apps) {
		if failed[i] {
			a.stopWriting()
			_ = s.via.Do(t.Context(), "job", "delete", a.name) // it may never have been registered
			s.apps = slices.Delete(s.apps, i, i+1)
		}
	}
	if len(s.apps) == 0 {
		t.FailNow()
	}
}

// verify waits until every application accepts a write and has all earlier ones, and the cluster is healthy. After a
// rolling event, clustered applications must also have stayed available.
func (s *scenario) verify(t *testing.T, event string, rolling bool) {
	t.Helper()
	began := time.Now()
	s.each(t, func(ctx context.Context, a *application) error {
		if err := eventually(ctx, func(context.Context) error { return a.writes.acceptedSince(began) }); err != nil {
			return fmt.Errorf("accepts no writes after the %s: %w", event, err)
		}

		want := a.writes.acknowledged()
		err := eventually(ctx, func(ctx context.Context) error { return s.clients.has(ctx, a.name, want) })
		if err != nil {
			return fmt.Errorf("read the data after the %s: %w", event, err)
		}

		outage, unreported := a.writes.takeOutages()
		t.Logf("%s: %-9s has all %3d writes, and was down for %3.0f s", event, a, len(want), outage.Seconds())
		if unreported > maxUnreported {
			t.Errorf("%s: %s refused writes for %s while drover health did not report it", event, a, unreported)
		}
		if rolling && a.clustered && outage > maxFailover {
			t.Errorf("%s: %s refused writes for %s, want at most %s", event, a, outage, maxFailover)
		}
		return nil
	})

	if err := eventually(t.Context(), func(ctx context.Context) error { return s.via.Do(ctx, "health") }); err != nil {
		t.Fatalf("the applications work after the %s, but the cluster is not healthy: %v", event, err)
	}
}

// watchHealth records when `drover health` reports an application, or fails as it does without a leader.
func (s *scenario) watchHealth(ctx context.Context, apps []*application) {
	for pause.For(ctx, 2*time.Second) == nil {
		request, cancel := context.WithTimeout(ctx, 10*time.Second)
		overview, err := s.via.API.Overview(request)
		cancel()

		for _, a := range apps {
			if err != nil || overview.Cluster.Leader == "" || a.checkReported(overview) == nil {
				a.writes.reported(time.Now())
			}
		}
	}
}

func (a *application) checkReported(overview *state.Overview) error {
	for _, p := range overview.Problems {
		if p.Subject.Type == "job" && p.Subject.ID == a.name {
			return nil
		}
	}
	return errors.New("drover health does not report the job")
}
