package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// proxyImage gets no new build. nginx resolves its backend once, and must still reach it after the backend's update.
const proxyImage = "nginx:1.27"

func (s *scenario) servers() []*testbed.Node { return s.Except(s.via) }

func (s *scenario) runAgain(ctx context.Context, a *application, flags string) error {
	_, err := s.shell(ctx, a.dir, a.commands[len(a.commands)-1]+flags)
	return err
}

// update pushes new builds under the same tags, and repeats each application's command.
func (s *scenario) update(t *testing.T) {
	for _, i := range images() {
		if i.tag != proxyImage {
			s.push(t, i, 2)
		}
	}

	// As in Kubernetes, a moved tag is deployed only with a change to the pod template.
	const metadata = "\n  template:\n    metadata:\n"
	for _, a := range s.apps {
		path := filepath.Join(a.dir, a.file)
		text, err := os.ReadFile(path)
		must(t, err)
		annotated := strings.ReplaceAll(string(text), metadata, metadata+"      annotations: {build: second}\n")
		must(t, os.WriteFile(path, []byte(annotated), 0o600))
	}

	s.each(t, func(ctx context.Context, a *application) error {
		// As on Docker, a Compose service keeps its build until it is pulled.
		if err := s.runAgain(ctx, a, when(a.file == "compose.yml", " --pull")); err != nil {
			return err
		}
		return s.checkUpdated(ctx, a)
	})
	s.verify(t, "update", true)
}

func (s *scenario) checkUpdated(ctx context.Context, a *application) error {
	allocs, err := s.allocations(ctx, a.name)
	if len(testbed.Live(allocs)) == 0 {
		return errors.Join(errors.New("no allocation is running after the update"), err)
	}

	for _, alloc := range testbed.Live(allocs) {
		for task, status := range alloc.TaskStates {
			if status.State != state.TaskRunning {
				continue
			}
			out, err := s.via.Drover(ctx, "exec", "--task", task, alloc.ID, "printenv", "IMAGE")
			if !strings.HasSuffix(out, " 2\n") && !strings.HasPrefix(out, proxyImage) {
				return errors.Join(fmt.Errorf("task %s of %s runs %q, want build 2", task, alloc.Name, out), err)
			}
		}
	}
	return nil
}

// busiest returns the server that runs the most of the jobs, and the jobs that do not run there.
func (s *scenario) busiest(t *testing.T, jobs []string) (best *testbed.Node, rest []string) {
	t.Helper()
	allocs, _, err := s.via.API.Allocations(t.Context(), api.QueryOptions{})
	must(t, err)

	rest = jobs
	for _, n := range s.servers() {
		elsewhere := slices.DeleteFunc(slices.Clone(jobs), func(job string) bool {
			return slices.ContainsFunc(testbed.Live(allocs), func(a api.AllocListItem) bool {
				return a.JobID == job && a.NodeName == n.Name
			})
		})
		if len(elsewhere) < len(rest) {
			best, rest = n, elsewhere
		}
	}
	if best == nil {
		t.Fatalf("no server runs %v", jobs)
	}
	return best, rest
}

// untilAllAffected calls do for one server after another, until each application has run on one of them.
func (s *scenario) untilAllAffected(t *testing.T, do func(*testbed.Node)) {
	t.Helper()
	for jobs := names(s.apps); len(jobs) > 0; {
		n, rest := s.busiest(t, jobs)
		do(n)
		jobs = slices.DeleteFunc(rest, func(job string) bool { return !slices.Contains(names(s.apps), job) })
	}
}

// drain waits for the applications that can move. The others must keep working until the drain is forced.
func (s *scenario) drain(t *testing.T) {
	s.untilAllAffected(t, func(n *testbed.Node) {
		must(t, s.via.Do(t.Context(), "node", "drain", "--detach", "--yes", n.Name))
		s.each(t, func(ctx context.Context, a *application) error {
			if a.pinned {
				return nil
			}
			return eventually(ctx, func(ctx context.Context) error { return s.checkLeft(ctx, a, n) })
		})

		moved := time.Now()
		s.each(t, func(ctx context.Context, a *application) error {
			return eventually(ctx, func(context.Context) error { return a.writes.acceptedSince(moved) })
		})

		_, err := s.shell(t.Context(), s.Dir, "drover node drain --force --yes "+n.Name)
		must(t, err)
		must(t, s.via.Do(t.Context(), "node", "drain", "--disable", n.Name))
		s.verify(t, "drain of "+n.Name, true)
	})
}

func (s *scenario) checkLeft(ctx context.Context, a *application, n *testbed.Node) error {
	allocs, err := s.allocations(ctx, a.name)
	for _, alloc := range allocs {
		if alloc.NodeName == n.Name && alloc.ClientStatus == state.ClientRunning {
			return fmt.Errorf("%s is still running on the draining node %s", alloc.Name, n.Name)
		}
	}
	return err
}

// reboot does not require availability, because the drains may have left two members of a cluster on one node.
func (s *scenario) reboot(t *testing.T) {
	s.untilAllAffected(t, func(n *testbed.Node) {
		must(t, n.Shutdown(t.Context()))
		must(t, n.PowerOn())
		s.verify(t, "reboot of "+n.Name, false)
	})
}

// cutPower cuts the power of one server, checks that `drover health` reports what is down, and then cuts the others.
func (s *scenario) cutPower(t *testing.T) {
	const text = "never synced"
	marker := func(n *testbed.Node) string { return n.Path(filepath.Join(n.Dir, "data", "unsynced")) }
	cut := func(n *testbed.Node) {
		must(t, os.WriteFile(marker(n), []byte(text), 0o600))
		must(t, n.CutPower())
	}

	// Some writes must be old enough to survive, also in applications that do not sync them.
	must(t, pause.For(t.Context(), time.Until(s.started.Add(writeback))))

	first, _ := s.busiest(t, names(s.apps))
	cut(first)
	began := time.Now()
	s.each(t, func(ctx context.Context, a *application) error {
		return eventually(ctx, func(ctx context.Context) error {
			overview, err := s.via.API.Overview(ctx)
			if err != nil || a.writes.acceptedSince(began) == nil {
				return err
			}
			return a.checkReported(overview)
		})
	})

	for _, n := range s.servers() {
		if n != first {
			cut(n)
		}
	}

	discarded := false
	for _, n := range s.servers() {
		must(t, n.PowerOn())
		data, _ := os.ReadFile(marker(n)) // the file may be lost too
		discarded = discarded || string(data) != text
	}
	if !discarded {
		t.Error("the power cut has discarded no unsynced data")
	}

	for _, a := range s.apps {
		if a.unsynced {
			a.writes.forgetSince(began.Add(-writeback))
		}
	}
	s.verify(t, "power cut", false)
}

func (s *scenario) deleteAndRun(t *testing.T) {
	s.each(t, func(ctx context.Context, a *application) error {
		if err := s.via.Do(ctx, "job", "delete", a.name); err != nil {
			return err
		}
		if s.clients.put(ctx, a.name, 0) == nil {
			return errors.New("accepts writes after its job was deleted")
		}

		a.writes.reported(time.Now()) // a deleted job is not a problem
		return s.runAgain(ctx, a, "")
	})
	s.verify(t, "new run", false)
}
