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

const pollEvery = time.Second

// eventually polls until check succeeds, and returns its last error when Options.Settle has passed.
func (m *model) eventually(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		for _, n := range m.nodes {
			if m.isRemoved(n) {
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
		if time.Since(began) > m.Settle || pause.For(ctx, pollEvery+time.Since(began)/30) != nil {
			return fmt.Errorf("after %s: %w", time.Since(began).Round(time.Second), err)
		}
	}
}

// settle waits until all invariants hold in one view, and records the state in which they do.
func (m *model) settle(ctx context.Context) error {
	began, enabled := time.Now(), map[string]bool{}
	var v *view
	slowest := "nothing"
	err := m.eventually(ctx, func() (err error) {
		commands := m.commands.Load()
		if v, err = m.observe(ctx); err != nil {
			return err
		}
		if err := m.attend(ctx, v, enabled); err != nil {
			return err
		}
		for _, i := range invariants() {
			if err := i.check(ctx, m, v); err != nil {
				slowest, _, _ = strings.Cut(i.name+": "+err.Error(), "\n")
				return errViolated
			}
		}
		if commands > 0 {
			return errors.New("I5: a command has not finished")
		}
		return nil
	})
	if errors.Is(err, errViolated) {
		return errors.Join(err, m.violations(ctx, v))
	} else if err != nil {
		return err
	}
	m.log("settled after %s; last to hold: %.160s", time.Since(began).Round(time.Second), slowest)
	m.draining = nil
	m.volumeNodes = slices.DeleteFunc(slices.Clone(m.nodes), func(n *node) bool { return n.id != v.volume.NodeID })
	for j, stored := range v.jobs {
		if isServer(j) && !j.stopped {
			j.settle(specOf(stored))
		}
	}
	return nil
}

var errViolated = errors.New("the cluster has not settled")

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

// attend does what only an operator can. It promotes canaries, and makes each node eligible once it is back and not
// draining, which also lifts the hold on a node that has flapped.
func (m *model) attend(ctx context.Context, v *view, enabled map[string]bool) error {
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
	return m.promote(ctx, v.deployments)
}

// detectOutage is the other direction of I6. In a settled cluster it makes the checks of one or all allocations of a
// service fail. They must get no more traffic, and health must name the job.
func (m *model) detectOutage(ctx context.Context, r *rand.Rand) error {
	return m.onJob(r, isService, func(j *job) error {
		failing := m.processesOf(j)
		if r.IntN(2) == 0 {
			failing = failing[:min(1, len(failing))]
		}
		setFailing := func(value bool) (err error) {
			m.log("the check of %d allocations of %s fails: %t", len(failing), j.id, value)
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
		return m.settle(ctx)
	})
}

func (m *model) outageIsVisible(ctx context.Context, j *job) error {
	problems, err := m.cluster.Health(ctx, m.entry())
	if err != nil {
		return err
	}
	if !strings.Contains(problems, j.id) {
		return fmt.Errorf("I6: health does not report that checks of %s fail: %q", j.id, problems)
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

// dump describes the allocations that are active or ended in this round, with their last events.
func (m *model) dump(ctx context.Context) string {
	var allocs []api.AllocListItem
	if err := m.try(ctx, func(ctx context.Context, c *api.Client) (err error) {
		allocs, _, err = api.All(ctx, c.Allocations, api.QueryOptions{Namespace: "*", Sort: "JobID,CreateIndex"})
		return err
	}); err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, a := range allocs {
		if !active(a) && (a.ModifyTime < m.roundBegan.UnixNano() || a.JobType == state.JobTypeBatch) {
			continue
		}
		fmt.Fprintf(&b, "%s %.8s on %s: version %d, desired %s (%s), %s, %s\n", a.Name, a.ID, a.NodeName, a.JobVersion,
			a.DesiredStatus, a.DesiredDescription, a.ClientStatus, a.Health)
		for _, task := range slices.Sorted(maps.Keys(a.TaskStates)) {
			events := a.TaskStates[task].Events
			for _, e := range events[max(0, len(events)-4):] {
				if e.Time >= m.roundBegan.UnixNano() {
					fmt.Fprintf(&b, "    %s  %s: %s: %s\n", time.Unix(0, e.Time).UTC().Format(timeLayout), task, e.Type,
						e.Message)
				}
			}
		}
	}
	return b.String()
}
