package soak

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	canaryFile, canaryText = "canary", "belongs to the node"
	// unfilledBytes is what the restricted team leaves of a disk. The partial fault disk-full leaves nothing.
	unfilledBytes = 512 << 20
)

// runRestrictedTeam checks I44. The monitors are as strict as in a round without faults.
func (m *model) runRestrictedTeam(ctx context.Context) error {
	m.log("RESTRICTED TEAM %s", restrictedNamespace)
	m.round = 1 // round 0 would make a leak part of the baseline
	m.beginRound(false)

	return m.withMonitors(ctx, func(ctx context.Context) error {
		for _, step := range []func(context.Context) error{
			m.createRestrictedTeam, m.hangChecks, m.shortNameIsPrivate, m.plantLinks, m.othersWork,
			m.fillDirectory, m.removeRestrictedJobs, m.converge,
		} {
			if err := errors.Join(step(ctx), m.canariesAreIntact()); err != nil {
				return err
			}
		}
		return nil
	})
}

func (m *model) createRestrictedTeam(ctx context.Context) error {
	for _, n := range m.nodes {
		dir := m.kernel.Path(n.index, canaryDir)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, canaryFile), []byte(canaryText), 0o600); err != nil {
			return err
		}
	}
	if err := m.kernel.ImportLinkedImage(ctx, restrictedImage); err != nil {
		return err
	}

	n := &state.Namespace{Name: restrictedNamespace, Capabilities: state.RestrictedCapabilities()}
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.PutNamespace(ctx, n, w))
	})
}

func (m *model) canariesAreIntact() error {
	for _, n := range m.nodes {
		dir := m.kernel.Path(n.index, canaryDir)
		info, statErr := os.Stat(dir)
		entries, listErr := os.ReadDir(dir)
		text, readErr := os.ReadFile(filepath.Join(dir, canaryFile))
		if err := errors.Join(statErr, listErr, readErr); err != nil {
			return fmt.Errorf("read %s of %s: %w", canaryDir, n.name, err)
		}

		if info.Mode().Perm() != 0o700 || len(entries) != 1 || string(text) != canaryText {
			return fmt.Errorf("%s of %s has changed: %s, %v, %q", canaryDir, n.name, info.Mode(), entries, text)
		}
	}
	return nil
}

// startAndAwait runs a job and waits until count processes respond successfully to a request for path.
func (m *model) startAndAwait(ctx context.Context, j *job, count int, path string) (all []Process, err error) {
	m.log("job run %s/%s", j.namespace, j.id)
	if err := m.submit(ctx, j, spec{Release: int(m.Seed % uint64(len(m.nodes)))}); err != nil {
		return nil, fmt.Errorf("run job %s: %w", j.id, err)
	}

	err = m.eventually(ctx, func() (err error) {
		if all = m.processesOf(j); len(all) != count {
			return fmt.Errorf("job %s has %d processes, want %d", j.id, len(all), count)
		}
		for _, p := range all {
			err = errors.Join(err, errOf(p.request(ctx, http.MethodGet, path)))
		}
		return err
	})
	return all, err
}

// hangChecks starts the hanging checks, and then a service of another team, which must become ready on every node.
func (m *model) hangChecks(ctx context.Context) error {
	if _, err := m.startAndAwait(ctx, hangingJob(), len(m.nodes), "/hanging"); err != nil {
		return err
	}
	if _, err := m.startAndAwait(ctx, neighborJob(), len(m.nodes), "/health"); err != nil {
		return err
	}

	return m.eventually(ctx, func() error {
		v, err := m.observe(ctx)
		if err != nil {
			return err
		}
		return m.checkRegistrations(ctx, neighborJob(), v)
	})
}

// shortNameIsPrivate checks that nodes resolve the team's service only by its long name.
func (m *model) shortNameIsPrivate(ctx context.Context) error {
	const short = "hang0." + restrictedNamespace + "."
	node := m.nextNode()
	if err := m.eventually(ctx, func() error {
		if addrs, err := m.cluster.Resolve(ctx, node, short+"svc.cluster.local."); len(addrs) == 0 {
			return errors.Join(errors.New("the long name of the team's service does not resolve"), err)
		}
		return nil
	}); err != nil {
		return err
	}

	if addrs, _ := m.cluster.Resolve(ctx, node, short); len(addrs) > 0 { // the machines reach no public resolver
		return fmt.Errorf("%s resolves to %v outside its namespace", short, addrs)
	}
	return nil
}

// plantLinks reads files and restarts tasks whose directories keep turning into links. The tasks may fail.
func (m *model) plantLinks(ctx context.Context) error {
	all, err := m.startAndAwait(ctx, linkingJob(), len(m.nodes), "/health")
	if err != nil {
		return err
	}

	for _, p := range all {
		if _, err := p.request(ctx, http.MethodPut, "/links"); err != nil {
			return err
		}
		if err := m.canaryIsUnreadable(ctx, p); err != nil {
			return err
		}
		for _, task := range []string{"second", mainTask} {
			if err := m.restartOrFail(ctx, p.allocID(), task); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *model) canaryIsUnreadable(ctx context.Context, p Process) error {
	for _, dir := range slices.Repeat([]string{"alloc/data", "alloc/logs", "main/local/conf"}, 8) {
		if err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
			body, err := c.ReadFile(ctx, api.FileRequest{AllocID: p.allocID(), Path: dir + "/" + canaryFile}, 0, 0)
			if err != nil {
				return nil
			}
			defer body.Close()

			text, _ := io.ReadAll(body) // the allocation has no such file
			return fmt.Errorf("read %q through the link %s of %s", text, dir, m.describe(p))
		}); err != nil {
			return err
		}
	}
	return nil
}

// restartOrFail restarts a task of the restricted team, and waits until it runs again or is dead.
func (m *model) restartOrFail(ctx context.Context, allocID, task string) error {
	requested := false
	return m.eventually(ctx, func() error {
		return m.try(ctx, func(ctx context.Context, c *api.Client) error {
			a, _, err := c.Allocation(ctx, allocID, api.QueryOptions{Namespace: restrictedNamespace})
			if err != nil {
				return err
			}

			s := a.TaskStates[task]
			running := s.State == state.TaskRunning
			if restarted := running && s.Restarts > 0; restarted || s.State == state.TaskDead {
				m.log("task %s of %.8s is %s after %d restarts", task, allocID, s.State, s.Restarts)
				return nil
			}
			if running && !requested {
				_, err = c.RestartAllocation(ctx, allocID, task, api.WriteOptions{Namespace: restrictedNamespace})
				requested = err == nil
			}
			return errors.Join(fmt.Errorf("task %s of %.8s has not restarted", task, allocID), err)
		})
	})
}

// othersWork checks the invariants of the other teams' jobs.
func (m *model) othersWork(ctx context.Context) error {
	return m.eventually(ctx, func() error {
		v, err := m.observe(ctx)
		if err != nil {
			return err
		}
		return errors.Join(jobsRun(ctx, m, v), templatesAreCurrent(ctx, m, v), trafficReachesReady(ctx, m, v),
			recordsAreDurable(ctx, m, v), actionIsCurrent(ctx, m, v))
	})
}

// fillDirectory has a task nearly fill its node's disk, and then crash. No other task may restart, and the node must
// free the space.
func (m *model) fillDirectory(ctx context.Context) error {
	others := m.processesOf(neighborJob())
	for _, j := range m.jobs {
		if isLongRunning(j) {
			others = append(others, m.processesOf(j)...)
		}
	}

	all, err := m.startAndAwait(ctx, fillingJob(), 1, "/health")
	if err != nil {
		return err
	}
	p := all[0]
	free, err := m.kernel.FreeBytes(p.Node)
	if err != nil {
		return err
	}

	m.log("%s takes %d MiB", m.describe(p), (free-unfilledBytes)>>20)
	if _, err := p.request(ctx, http.MethodPut, fmt.Sprint("/fill/", free-unfilledBytes)); err != nil {
		return err
	}
	if err := m.eventually(ctx, func() error { return m.diskUserIsReported(ctx, p) }); err != nil {
		return err
	}
	if err := m.othersWork(ctx); err != nil {
		return err
	}

	m.log("%s crashes", m.describe(p))
	_, _ = p.request(ctx, http.MethodPut, "/crash") // it does not respond
	if err := m.eventually(ctx, func() error {
		now, err := m.kernel.FreeBytes(p.Node)
		if err == nil && now < free/2 {
			err = fmt.Errorf("the directory of %s still fills the disk", m.describe(p))
		}
		return err
	}); err != nil {
		return err
	}

	if i := slices.IndexFunc(others, func(o Process) bool { return !m.stillRun(o) }); i >= 0 {
		return fmt.Errorf("%s was stopped while another team filled a disk", m.describe(others[i]))
	}
	return nil
}

func (m *model) diskUserIsReported(ctx context.Context, p Process) error {
	problems, err := m.cluster.Health(ctx, m.nextNode())
	if text := describeProblems(problems...); err == nil && !strings.Contains(text, p.allocID()[:8]) {
		err = fmt.Errorf("health does not name %s: %q", m.describe(p), text)
	}
	return err
}

func (m *model) removeRestrictedJobs(ctx context.Context) error {
	m.log("purge the jobs of namespace %s", restrictedNamespace)
	for _, j := range []*job{hangingJob(), linkingJob(), fillingJob(), neighborJob()} {
		if err := m.stop(ctx, j, true); err != nil {
			return err
		}
	}
	return nil
}
