package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const pollInterval = time.Second

// eventually polls until check succeeds, and returns its last error when Options.Settle has passed.
func (m *model) eventually(ctx context.Context, check func() error) error {
	for start := time.Now(); ; {
		for _, n := range m.nodes {
			if m.expectsExit(n) {
				continue
			}
			if err := m.cluster.Exited(n.index); err != nil {
				return err
			}
		}
		err := check()
		if err == nil {
			return nil
		}
		if time.Since(start) > m.ConvergeTimeout || pause.For(ctx, pollInterval+time.Since(start)/30) != nil {
			return fmt.Errorf("after %s: %w", time.Since(start).Round(time.Second), err)
		}
	}
}

// converge waits until all invariants hold in the same view, and records that state in the model.
func (m *model) converge(ctx context.Context) error {
	start, enabled := time.Now(), map[string]bool{}
	var v *view
	lastViolation := "nothing"
	err := m.eventually(ctx, func() (err error) {
		commands := m.commands.Load()
		if v, err = m.observe(ctx); err != nil {
			return err
		}
		if err := m.actAsOperator(ctx, v, enabled); err != nil {
			return err
		}
		for _, i := range invariants() {
			if err := i.check(ctx, m, v); err != nil {
				lastViolation, _, _ = strings.Cut(i.name+": "+err.Error(), "\n")
				return errNotConverged
			}
		}
		if commands > 0 {
			return errors.New("I5: a command has not finished")
		}
		return nil
	})
	if errors.Is(err, errNotConverged) {
		return errors.Join(err, m.violations(ctx, v))
	} else if err != nil {
		return err
	}
	m.log("converged after %s; last violation: %.160s", time.Since(start).Round(time.Second), lastViolation)
	m.draining = nil
	m.volumeNodes = slices.DeleteFunc(slices.Clone(m.nodes), func(n *node) bool { return n.id != v.volume.NodeID })
	m.volumeLeft = false
	for j, stored := range v.jobs {
		if isLongRunning(j) && !j.stopped {
			j.markConverged(specOf(stored))
		}
	}

	if err := m.backupsRecover(ctx); err != nil {
		return fmt.Errorf("I40: %w", err)
	}
	return nil
}

var errNotConverged = errors.New("the cluster did not converge")

// violations returns all invariants that do not hold in a view.
func (m *model) violations(ctx context.Context, v *view) error {
	var errs []error
	unhealthy := false
	for _, i := range invariants() {
		if err := i.check(ctx, m, v); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", i.name, err))
			unhealthy = unhealthy || i.name < "I6"
		}
	}
	if unhealthy && healthIsOK(ctx, m, v) == nil {
		errs = append(errs, errors.New("I6: health reports no problem"))
	}
	return errors.Join(errs...)
}

// actAsOperator performs the steps that require an operator. It promotes canaries, and marks each node eligible once it
// is ready and not draining, which also lifts the hold on a node that has flapped.
func (m *model) actAsOperator(ctx context.Context, v *view, enabled map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, n := range v.nodes {
		if n.Status != state.NodeStatusReady || n.Drain {
			delete(enabled, n.ID)
			continue
		}
		if enabled[n.ID] {
			continue
		}
		if err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.SetEligibility(ctx, n.ID, state.NodeEligible, w))
		}); err != nil {
			return fmt.Errorf("make %s eligible: %w", n.Name, err)
		}
		enabled[n.ID] = true
	}
	for _, t := range m.trials {
		if err := t.promoteCanaries(ctx); err != nil {
			return err
		}
	}
	return m.promote(ctx, v.deployments)
}

// detectOutage checks the other direction of I6. In a converged cluster, it makes the health checks of one or all
// allocations of a service fail. Those allocations must stop receiving traffic, and `drover health` must report the
// job.
func (m *model) detectOutage(ctx context.Context, r *rand.Rand) error {
	return m.onJob(r, isService, func(j *job) error {
		failing := m.processesOf(j)
		if r.IntN(2) == 0 {
			failing = failing[:min(1, len(failing))]
		}
		setFailing := func(value bool) (err error) {
			m.log("health check of %d allocations of %s failing: %t", len(failing), j.id, value)
			for _, p := range failing {
				err = errors.Join(err, errOf(p.request(ctx, http.MethodPut, fmt.Sprint("/failing/", value))))
			}
			return err
		}
		if err := setFailing(true); err != nil {
			return err
		}
		if err := m.eventually(ctx, func() error { return m.outageIsVisible(ctx, j) }); err != nil {
			return err
		}
		if err := setFailing(false); err != nil {
			return err
		}
		return m.converge(ctx)
	})
}

func (m *model) outageIsVisible(ctx context.Context, j *job) error {
	problems, err := m.cluster.Health(ctx, m.nextNode())
	if err != nil {
		return err
	}
	if !strings.Contains(describeProblems(problems...), j.id) {
		return fmt.Errorf("I6: health does not report that checks of %s fail: %q", j.id, describeProblems(problems...))
	}
	v, err := m.observe(ctx)
	if err != nil {
		return err
	}
	if err := trafficReachesReady(ctx, m, v); err != nil {
		return fmt.Errorf("I3: %w", err)
	}
	return nil
}

// dump describes the allocations that are active or finished in this round, with their latest events.
func (m *model) dump(ctx context.Context, namespace string) string {
	var allocs []api.AllocListItem
	if err := m.try(ctx, func(ctx context.Context, c *api.Client) (err error) {
		allocs, _, err = api.All(ctx, c.Allocations, api.QueryOptions{Namespace: namespace, Sort: "JobID,CreateIndex"})
		return err
	}); err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, a := range allocs {
		isPeriodicRun := strings.Contains(a.JobID, "/")
		if !active(a) && (a.ModifyTime < m.roundStart.UnixNano() || isPeriodicRun) {
			continue
		}
		fmt.Fprintf(&b, "%s %.8s on %s: version %d, desired %s (%s), %s, %s\n", a.Name, a.ID, a.NodeName, a.JobVersion,
			a.DesiredStatus, a.DesiredDescription, a.ClientStatus, a.Health)
		for _, task := range slices.Sorted(maps.Keys(a.TaskStates)) {
			events := a.TaskStates[task].Events
			for _, e := range events[max(0, len(events)-4):] {
				if e.Time >= m.roundStart.UnixNano() {
					fmt.Fprintf(&b, "    %s  %s: %s: %s\n", time.Unix(0, e.Time).UTC().Format(timeLayout), task, e.Type,
						e.Message)
				}
			}
		}
	}
	return b.String()
}
