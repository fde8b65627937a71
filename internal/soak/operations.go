package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// An operation does what a user would, and records what the model now expects. Operations run one after another, but
// none waits for the cluster to finish what it has accepted. An error fails the test.
type operation func(ctx context.Context, m *model, r *rand.Rand) error

// operations returns the operations. One that is listed twice happens twice as often.
func operations() []operation {
	return []operation{
		runRelease, runRelease, runBroken, runBroken, runCanary, runCanary, promoteCanaries, changeTag, changeCheck,
		scaleJob, scaleJob, restartJob, restartJob, restartAlloc, revertJob, putSecret, putSecret, purgeSecret,
		toggleFlag, toggleFlag, drainNode, moveVolume, stopJob, purgeJob, collectGarbage, rotateKeyring, rotateCA,
		exceedPriority,
		useLogin,
		setNetworkDefault, setPodNetwork,
		takeHost, toggleNamesake, reserveAPIHost,
	}
}

// onJob makes an operation on a random running job that fits.
func (m *model) onJob(r *rand.Rand, fits func(*job) bool, f func(*job) error) error {
	fitting := slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return j.stopped || !fits(j) })
	if len(fitting) == 0 {
		return nil
	}
	return f(pick(r, fitting))
}

func isService(j *job) bool    { return j.kind == service }
func isReplicated(j *job) bool { return len(j.counts) > 1 }
func isServer(j *job) bool     { return j.kind == service || j.kind == system }

// runChanged submits a changed version of a random job that fits.
func (m *model) runChanged(ctx context.Context, r *rand.Rand, fits func(*job) bool, change func(*spec)) error {
	return m.onJob(r, fits, func(j *job) error {
		s := j.spec
		change(&s)
		m.log("job run %s %+v", j.id, s)
		return m.submit(ctx, j, s)
	})
}

func runRelease(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isServer, func(s *spec) { s.Release, s.Canary = m.next(), false })
}

func runBroken(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, func(j *job) bool { return isService(j) && j.stable }, func(s *spec) {
		s.Release = m.next()
		s.Broken = pick(r, []string{"crash", "check"})
	})
}

func runCanary(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isReplicated, func(s *spec) { s.Release, s.Canary = m.next(), true })
}

func changeTag(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isService, func(s *spec) { s.Tag = m.next() })
}

func changeCheck(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isService, func(s *spec) { s.Check = m.next() })
}

func promoteCanaries(ctx context.Context, m *model, _ *rand.Rand) error {
	var all []api.DeploymentView
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		all, _, err = api.All(ctx, c.Deployments, everywhere())
		return err
	}); err != nil {
		return err
	}
	return m.promote(ctx, all)
}

// promote promotes the deployments whose canaries are healthy.
func (m *model) promote(ctx context.Context, all []api.DeploymentView) error {
	for _, d := range all {
		if g := d.TaskGroups["g"]; d.Status != state.RolloutRunning || !g.Ready || g.Promoted {
			continue
		}
		m.log("job promote %s", d.JobID)
		err := m.write(ctx, d.Namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.PromoteDeployment(ctx, d.ID, nil, w))
		})
		if err := m.tolerate(err, api.ErrConflict); err != nil { // a canary has failed meanwhile
			return err
		}
	}
	return nil
}

func scaleJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isReplicated, func(j *job) error {
		count := pick(r, j.counts)
		m.log("job scale %s %d", j.id, count)
		j.budget.lower(count)
		j.count, j.sizes = count, append(j.sizes, count)
		return m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.ScaleJob(ctx, j.id, "g", count, w))
		})
	})
}

// restartJob runs `job restart` in the background. The command may fail when faults or other operations interfere. If
// it succeeds, the allocations that were running must have new processes. It skips those on unreachable nodes.
func restartJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isServer, func(j *job) error {
		var allocs []api.AllocListItem
		if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
			allocs, _, err = c.JobAllocations(ctx, j.id, j.query())
			return err
		}); err != nil {
			return err
		}
		before := slices.DeleteFunc(m.processesOf(j), func(p Process) bool {
			return !slices.ContainsFunc(allocs, func(a api.AllocListItem) bool {
				return a.ID == p.allocID() && a.ClientStatus == state.ClientRunning
			})
		})
		m.log("job restart %s", j.id)
		m.command(func(ctx context.Context) {
			if err := m.cluster.RestartJob(ctx, m.entry(), j.namespace, j.id); err != nil {
				m.log("job restart %s failed: %v", j.id, err)
				return
			}
			m.log("job restart %s succeeded", j.id)
			for _, p := range before {
				if !m.isDisrupted(p.Node) {
					m.restarted.Store(p.ID, true)
				}
			}
		})
		return nil
	})
}

// restartAlloc restarts one allocation, which needs no budget. It fails if the node is unreachable.
func restartAlloc(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isService, func(j *job) error {
		running := m.processesOf(j)
		if len(running) == 0 {
			return nil
		}
		p := pick(r, running)
		m.log("alloc restart %s", m.describe(p))
		j.budget.exempt(p)
		if err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
			return errOf(c.RestartAllocation(ctx, p.allocID(), "", api.WriteOptions{Namespace: j.namespace}))
		}); err != nil {
			m.log("alloc restart failed: %v", err)
		}
		return nil
	})
}

// revertJob reverts to a good version from the job's history.
func revertJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isService, func(j *job) error {
		var history *api.JobVersionsResponse
		if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
			history, _, err = c.JobVersions(ctx, j.id, j.query())
			return err
		}); err != nil {
			return err
		}
		good := slices.DeleteFunc(history.Versions[1:], func(v *state.Job) bool {
			s, _ := specOf(v)
			return v.Stop || s.Broken != ""
		})
		if len(good) == 0 {
			return nil
		}
		to := pick(r, good[:min(len(good), 3)])
		s, count := specOf(to)
		m.log("job revert %s %d: %+v, count %d", j.id, to.Version, s, count)
		j.budget.lower(count)
		err := m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RevertJob(ctx, j.id, to.Version, nil, w))
		})
		if err == nil {
			j.expect(s, count)
		}
		return err
	})
}

func (m *model) putVariable(ctx context.Context, namespace, path string) error {
	value := fmt.Sprintf("value-%d", m.next())
	m.log("var put %s %s in namespace %s", path, value, namespace)
	m.variables[namespace][path] = value
	return m.write(ctx, namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.PutVariable(ctx, path, map[string]string{"value": value}, nil, w))
	})
}

func (m *model) purgeVariable(ctx context.Context, namespace, path string) error {
	m.log("var purge %s in namespace %s", path, namespace)
	delete(m.variables[namespace], path)
	return m.write(ctx, namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DeleteVariable(ctx, path, nil, w))
	})
}

func putSecret(ctx context.Context, m *model, r *rand.Rand) error {
	return m.putVariable(ctx, pick(r, namespaces()), secretPath)
}

// purgeSecret deletes a variable without which tasks cannot start, and creates it again a little later.
func purgeSecret(ctx context.Context, m *model, r *rand.Rand) error {
	namespace := pick(r, namespaces())
	if err := m.purgeVariable(ctx, namespace, secretPath); err != nil {
		return err
	}
	return errors.Join(pause.For(ctx, upTo(r, 4*time.Second)), m.putVariable(ctx, namespace, secretPath))
}

// toggleFlag creates or purges one of the variables that templates list.
func toggleFlag(ctx context.Context, m *model, r *rand.Rand) error {
	path := flagPrefix + pick(r, []string{"a", "b"})
	if _, exists := m.variables[api.DefaultNamespace][path]; exists {
		return m.purgeVariable(ctx, api.DefaultNamespace, path)
	}
	return m.putVariable(ctx, api.DefaultNamespace, path)
}

// drainNode drains at most one node in a round. The node is made eligible again when the drain has finished.
func drainNode(ctx context.Context, m *model, r *rand.Rand) error {
	if m.draining != nil {
		return nil
	}
	n := pick(r, m.nodes)
	spec := api.DrainSpec{Deadline: time.Hour}
	if slices.Contains(m.volumeNodes, n) {
		// db cannot leave its volume. The deadline stops it, and whatever else is left.
		spec.Deadline = 10 * time.Second
		m.disrupt(n)
	}
	m.log("node drain %s, deadline %s", n.name, spec.Deadline)
	m.draining = n
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DrainNode(ctx, n.id, api.DrainRequest{DrainSpec: &spec}, w))
	})
}

// moveVolume stops or purges db, moves its volume as soon as the cluster allows it, and starts db again.
func moveVolume(ctx context.Context, m *model, r *rand.Rand) error {
	db := m.job("db")
	to := pick(r, m.nodes)
	purge := r.IntN(2) == 0
	for to == m.draining || to == m.volumeNodes[len(m.volumeNodes)-1] {
		to = m.nodes[(to.index+1)%len(m.nodes)]
	}
	m.log("job stop db (purge: %t), volume move to %s", purge, to.name)
	if !db.stopped {
		if err := m.stop(ctx, db, purge); err != nil {
			return err
		}
	}
	var err error
	for range 20 { // refused while the volume is in use, or a node is down
		err = m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.MoveVolume(ctx, volumeName, to.id, w))
		})
		if !errors.Is(err, api.ErrConflict) || pause.For(ctx, retryEvery) != nil {
			break
		}
	}
	if err == nil {
		m.volumeNodes = append(m.volumeNodes, to)
	}
	return errors.Join(m.tolerate(err, api.ErrConflict), m.start(ctx, db))
}

func stopJob(ctx context.Context, m *model, r *rand.Rand) error  { return m.interrupt(ctx, r, false) }
func purgeJob(ctx context.Context, m *model, r *rand.Rand) error { return m.interrupt(ctx, r, true) }

// interrupt stops a job and starts it again, either a little later or in the next round.
func (m *model) interrupt(ctx context.Context, r *rand.Rand, purge bool) error {
	return m.onJob(r, func(j *job) bool { return j.kind != batch }, func(j *job) error {
		m.log("job stop %s (purge: %t)", j.id, purge)
		if err := m.stop(ctx, j, purge); err != nil || r.IntN(3) == 0 {
			return err
		}
		return errors.Join(pause.For(ctx, upTo(r, 2*time.Second)), m.start(ctx, j))
	})
}

func collectGarbage(ctx context.Context, m *model, _ *rand.Rand) error {
	m.log("system gc")
	for _, j := range m.jobs {
		j.purged = j.purged || j.stopped
	}
	err := m.call(ctx, func(ctx context.Context, c *api.Client) error { return errOf(c.CollectGarbage(ctx)) })
	if err == nil && m.job("cart").stopped { // no running job depends on schema, so it may be gone
		m.log("job run schema")
		return m.submit(ctx, m.job("schema"), spec{})
	}
	return err
}

func rotateKeyring(ctx context.Context, m *model, _ *rand.Rand) error {
	m.log("operator keyring rotate")
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RotateKeyring(ctx, w))
	})
}

// setNetworkDefault must not disturb any job.
func setNetworkDefault(ctx context.Context, m *model, r *rand.Rand) error {
	cfg := api.NetworkConfig{DefaultMode: pick(r, []string{state.NetworkBridge, state.NetworkHost})}
	m.log("operator network set-config --default-mode %s", cfg.DefaultMode)
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.SetNetworkConfig(ctx, cfg, w))
	})
}

func rotateCA(ctx context.Context, m *model, _ *rand.Rand) error {
	m.log("operator ca rotate")
	err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RotateKeys(ctx, &api.RotateRequest{}, w))
	})
	return m.tolerate(err, api.ErrConflict) // a rotation is in progress, or a server is unreachable
}

// tolerate notes an expected refusal in the history, and returns any other error.
func (m *model) tolerate(err, expected error) error {
	if errors.Is(err, expected) {
		m.log("no effect: %v", err)
		return nil
	}
	return err
}

// takeHost submits a job with the host of a running job in another namespace, which must be refused.
func takeHost(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, func(j *job) bool { return j.host != "" }, func(j *job) error {
		other := job{namespace: "intruder", id: j.id, host: j.host, file: j.file}
		file, err := m.render(&other, j.spec, 1)
		if err != nil {
			return err
		}
		file.TaskGroups[0].Services[0].Ingress.Path = "/longer"
		m.log("job run %s with its host in namespace %s", j.id, other.namespace)
		err = m.write(ctx, other.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: file}, w))
		})
		if err == nil {
			return fmt.Errorf("namespace %s was given host %s", other.namespace, j.host)
		}
		return m.tolerate(err, api.ErrConflict)
	})
}
