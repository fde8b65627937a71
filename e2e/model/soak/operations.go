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

// An operation performs a user action and updates the model's expectations. Operations run sequentially, but do not
// wait for the cluster to finish the work that it has accepted. An error fails the test.
type operation func(ctx context.Context, m *model, r *rand.Rand) error

// operations returns the operations. An operation that is listed twice runs twice as often.
func operations() []operation {
	return []operation{
		runRelease, runRelease, runBroken, runBroken, runCanary, runCanary, promoteCanaries, changeTag, changeCheck,
		scaleJob, scaleJob, restartJob, restartJob, restartAlloc, revertJob, putSecret, putSecret, purgeSecret,
		releaseAutoscaled, releaseAutoscaled,
		toggleFlag, toggleFlag, drainNode, moveVolume, stopJob, purgeJob, collectGarbage, rotateKeyring, rotateCA,
		moveLedger, moveLedger, releaseLedger, releaseLedger, revertLedgerData, revertLedgerData, revertLedgerData,
		breakNamespaceRules, resizeJob, rebalance,
		useLogin, sendBurst,
		changeJournal, changeJournal,
		setNetworkDefault, setPodNetwork,
		stealHost, toggleSameNameVolume, reserveAPIHost, changeEntryPoint, changeMiddlewares,
		changeRegion, changeRegion, togglePeerService,
	}
}

// onJob calls f with a random running job that satisfies match. It does nothing if there is none.
func (m *model) onJob(r *rand.Rand, match func(*job) bool, f func(*job) error) error {
	matching := slices.DeleteFunc(slices.Clone(m.jobs), func(j *job) bool { return j.stopped || !match(j) })
	if len(matching) == 0 {
		return nil
	}
	return f(pick(r, matching))
}

func isService(j *job) bool     { return j.kind == service }
func isReplicated(j *job) bool  { return len(j.counts) > 1 }
func isLongRunning(j *job) bool { return j.kind == service || j.kind == system }

// runChanged submits a modified version of a random job that satisfies match.
func (m *model) runChanged(ctx context.Context, r *rand.Rand, match func(*job) bool, change func(*spec)) error {
	return m.onJob(r, match, func(j *job) error {
		s := j.spec
		change(&s)
		m.log("job run %s %+v", j.id, s)
		return m.submit(ctx, j, s)
	})
}

func runRelease(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isLongRunning, func(s *spec) { s.Release, s.Canary = m.nextID(), false })
}

func runBroken(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, func(j *job) bool { return isService(j) && j.stable }, func(s *spec) {
		s.Release = m.nextID()
		s.Broken = pick(r, []string{"crash", "check"})
		m.breaksJob = true
	})
}

func runCanary(ctx context.Context, m *model, r *rand.Rand) error {
	allowed := func(j *job) bool { return isReplicated(j) && !j.ordered }
	return m.runChanged(ctx, r, allowed, func(s *spec) { s.Release, s.Canary = m.nextID(), true })
}

func changeTag(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isService, func(s *spec) { s.Tag = m.nextID() })
}

func changeCheck(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isService, func(s *spec) { s.Check = m.nextID() })
}

func resizeJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.runChanged(ctx, r, isLongRunning, func(s *spec) { s.Size = (s.Size + 1 + r.IntN(2)) % 3 })
}

func promoteCanaries(ctx context.Context, m *model, _ *rand.Rand) error {
	var all []api.DeploymentView
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		all, _, err = api.All(ctx, c.Deployments, allNamespaces())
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

// restartJob runs `job restart` in the background. The command may fail if faults or other operations interfere. If it
// succeeds, the allocations that were running must have new processes, except on unreachable nodes.
func restartJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isLongRunning, func(j *job) error {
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
			if err := m.cluster.RestartJob(ctx, m.nextNode(), j.namespace, j.id); err != nil {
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

// restartAlloc restarts one allocation, which is exempt from the budget. The request fails if the node is unreachable.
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

// rebalance makes the moves that the cluster suggests. They are subject to the disruption budget.
func rebalance(ctx context.Context, m *model, _ *rand.Rand) error {
	var plan *state.RebalancePlan
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		plan, err = c.PlanRebalance(ctx, "", allNamespaces())
		return err
	}); err != nil {
		return err
	}
	for _, move := range plan.Moves {
		m.log("rebalance %s from %s to %s", move.Name, move.FromName, move.ToName)
		if err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
			return errOf(c.StopAllocation(ctx, move.AllocID, api.WriteOptions{Namespace: move.Namespace}))
		}); err != nil {
			m.log("rebalance failed: %v", err)
		}
	}
	return nil
}

// revertJob reverts to a good version from the job's history.
func revertJob(ctx context.Context, m *model, r *rand.Rand) error {
	return m.onJob(r, isService, func(j *job) error {
		to, err := m.pickGoodVersion(ctx, r, j)
		if to == nil {
			return err
		}

		s, count := specOf(to)
		m.log("job revert %s %d: %+v, count %d", j.id, to.Version, s, count)
		j.budget.lower(count)
		err = m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RevertJob(ctx, j.id, to.Version, nil, w))
		})
		if err == nil {
			j.expect(s, count)
		}
		return err
	})
}

// pickGoodVersion returns one of the latest versions before the current one that is not broken, or nil.
func (m *model) pickGoodVersion(ctx context.Context, r *rand.Rand, j *job) (*state.Job, error) {
	var history *api.JobVersionsResponse
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		history, _, err = c.JobVersions(ctx, j.id, j.query())
		return err
	}); err != nil {
		return nil, err
	}

	good := slices.DeleteFunc(history.Versions[1:], func(v *state.Job) bool {
		s, _ := specOf(v)
		return v.Stop || s.Broken != ""
	})
	if len(good) == 0 {
		return nil, nil
	}
	return pick(r, good[:min(len(good), 3)]), nil
}

func (m *model) putVariable(ctx context.Context, namespace, path string) error {
	id := m.nextID()
	value := fmt.Sprintf("value-%d", id)
	m.log("var put %s %s in namespace %s", path, value, namespace)
	m.variables[namespace][path] = value
	return m.write(ctx, namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		items := map[string]string{"value": value}
		if id%2 == 0 { // with one item, a patch has the same result
			_, err := c.PatchVariable(ctx, path, api.VariablePatch{Set: items}, nil, w)
			var refusal *api.Error
			if oldAgent := errors.As(err, &refusal) && refusal.Code == api.CodeNoRoute; !oldAgent {
				return err
			}
		}
		return errOf(c.PutVariable(ctx, path, items, nil, w))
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
		// db stops while its volume is converted and moved. If no node can take them, the deadline stops it.
		m.volumeLeft = true
		spec.Deadline = 10 * time.Second
		m.breaksJob = true
		m.disrupt(n)
		m.load.setMustSucceed(false)
	}
	m.log("node drain %s, deadline %s", n.name, spec.Deadline)
	m.draining = n
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DrainNode(ctx, n.id, api.DrainRequest{DrainSpec: &spec}, w))
	})
}

// moveVolume stops or purges db, moves its volume as soon as the cluster allows it, and restarts db.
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
	for range 20 { // rejected while the volume is in use or a node is down
		err = m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.MoveVolume(ctx, volumeName, to.id, w))
		})
		if !errors.Is(err, api.ErrConflict) || pause.For(ctx, retryInterval) != nil {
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
	err := m.forceCollection(ctx)
	if err == nil && m.job("cart").stopped { // no running job depends on schema, so it may have been collected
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

// setNetworkDefault changes the default network mode, which must not disturb any job.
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

// tolerate logs err and returns nil if it matches expected. It returns any other error unchanged.
func (m *model) tolerate(err, expected error) error {
	if errors.Is(err, expected) {
		m.log("no effect: %v", err)
		return nil
	}
	return err
}

// stealHost submits a job that uses the ingress host of a running job in another namespace. The cluster must reject it.
func stealHost(ctx context.Context, m *model, r *rand.Rand) error {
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
