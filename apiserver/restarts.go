package apiserver

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/apply/restart"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

const (
	defaultRestartTimeout   = 5 * time.Minute
	defaultRebalanceTimeout = 10 * time.Minute
	defaultParallelMoves    = 4
	// maxRestartWait limits timeouts and waits, so that no sum of times overflows.
	maxRestartWait = 365 * 24 * time.Hour
)

func restartHandlers() handlers {
	return handlers{
		"job.restart":     withBody(restartJob),
		"rebalance.start": withBody(startRebalance),
		"restart.list":    read(listRestarts, nil),
		"restart.read":    read(readRestart, nil),
		"restart.cancel":  respond(func(c *call) (*api.WriteResponse, error) { return c.steerRestart(false) }),
		"restart.resume":  respond(func(c *call) (*api.WriteResponse, error) { return c.steerRestart(true) }),
	}
}

func restartJob(c *call, req *api.JobRestartRequest) (*api.RestartResponse, error) {
	snap := c.s.b.State.Snapshot()
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	if err := errs.First(checkRestartRequest(j, req), requireLevel(snap, feature.Restarts)); err != nil {
		return nil, err
	}

	r := state.Restart{
		ID: c.restartID(), Namespace: j.Namespace, JobID: j.ID, Steps: restart.Steps(snap, j, req),
		BatchWait: req.BatchWait, Timeout: cmp.Or(req.Timeout, defaultRestartTimeout),
		PauseBetween: req.PauseBetween, ContinueOnError: req.ContinueOnError, NoShutdownDelay: req.NoShutdownDelay,
	}
	isRetry := snap.Restart(r.ID) != nil
	if req.Reschedule && !isRetry {
		if err := c.checkStepsKeepData(r.Steps); err != nil {
			return nil, err
		}
	}

	// This comes before the check for allocations, because a broken build may have left nothing running.
	deployment, err := c.deployNewest(j, req, &r)
	if err != nil {
		return nil, err
	}
	if len(r.Steps) == 0 && r.AwaitsVersion == 0 && !isRetry {
		return nil, api.NewError(api.CodeConflict,
			"list them with "+wording.InlineCommand("job allocs", j.Namespace, j.ID),
			"job %q has no matching running allocations", j.ID)
	}

	r.BatchSize = max(1, req.BatchSize, len(r.Steps)*req.BatchPercent/100)
	return c.beginRestart(r, deployment)
}

// deployNewest registers the newest builds that the selected tasks ask for, if any. r then waits for their deployment,
// and leaves the groups to it that it replaces.
func (c *call) deployNewest(
	j *state.Job, req *api.JobRestartRequest, r *state.Restart,
) (*api.JobRegisterResponse, error) {
	if !imageshare.HasPinnedNewest(j) {
		return nil, nil
	}

	out, err := pullJob(c, &api.JobPullRequest{Groups: req.Groups, Tasks: req.Tasks})
	if err != nil || !out.Changed {
		return out, err
	}

	r.AwaitsVersion = out.Version
	r.Steps = slices.DeleteFunc(r.Steps, func(s state.RestartStep) bool {
		return slices.ContainsFunc(out.Pins, func(p api.ImagePin) bool { return p.TaskGroup == s.TaskGroup })
	})
	return out, nil
}

func checkRestartRequest(j *state.Job, req *api.JobRestartRequest) error {
	switch {
	case req.Reschedule && len(req.Tasks) > 0:
		return api.NewError(api.CodeInvalid, "omit one of them", "Reschedule replaces all tasks, so it excludes Tasks")
	case req.BatchSize < 0, req.BatchPercent < 0, req.BatchPercent > 100, req.BatchSize > 0 && req.BatchPercent > 0:
		return api.NewError(api.CodeInvalid, "set either a positive BatchSize, or a BatchPercent up to 100",
			"BatchSize is %d and BatchPercent is %d", req.BatchSize, req.BatchPercent)
	}

	for _, name := range req.Tasks {
		hasTask := func(g state.TaskGroup) bool {
			return g.Task(name) != nil && (len(req.Groups) == 0 || slices.Contains(req.Groups, g.Name))
		}
		if !slices.ContainsFunc(j.TaskGroups, hasTask) {
			return api.NewError(api.CodeInvalid, "see "+wording.InlineCommand("job inspect", j.Namespace, j.ID),
				"the selected groups of job %q have no task %.100q", j.ID, name)
		}
	}
	return errs.First(checkRestartWait("BatchWait", req.BatchWait), checkRestartWait("Timeout", req.Timeout))
}

func checkRestartWait(field string, d time.Duration) error {
	if d < 0 || d > maxRestartWait {
		return api.NewError(api.CodeInvalid, "specify a duration in nanoseconds, or omit it",
			"%s must be between 0 and %s, got %s", field, maxRestartWait, d)
	}
	return nil
}

// requireLevel refuses a request before its first command, if a later one needs a higher level.
func requireLevel(snap *state.Snapshot, level int) error {
	if snap.Level() >= level {
		return nil
	}

	e := api.NewError(api.CodeConflict, api.UpgradeHint, "this needs feature level %d, but the cluster is at level %d",
		level, snap.Level())
	e.RequiredLevel = level
	return e
}

func (c *call) checkStepsKeepData(steps []state.RestartStep) error {
	for _, step := range steps {
		if err := c.checkStopKeepsData(step.AllocID); err != nil {
			return err
		}
	}
	return nil
}

func startRebalance(c *call, req *api.RebalanceRequest) (*api.RestartResponse, error) {
	snap := c.s.b.State.Snapshot()
	if req.Parallel < 0 {
		return nil, api.NewError(api.CodeInvalid, "", "Parallel must not be negative, got %d", req.Parallel)
	}
	if err := errs.First(checkRestartWait("Timeout", req.Timeout), requireLevel(snap, feature.Restarts)); err != nil {
		return nil, err
	}

	moves, err := c.confirmedMoves(snap, req)
	if err != nil {
		return nil, err
	}
	r := state.Restart{
		ID: c.restartID(), Namespace: c.opts.namespace, JobID: req.JobID, Rebalance: true,
		BatchSize: cmp.Or(req.Parallel, defaultParallelMoves), Timeout: cmp.Or(req.Timeout, defaultRebalanceTimeout),
		Steps: restart.Moves(snap, moves),
	}
	if err := c.checkStepsKeepData(r.Steps); err != nil {
		return nil, err
	}
	return c.beginRestart(r, nil)
}

// confirmedMoves plans a rebalancing, and returns no more moves of a group than the request has confirmed.
func (c *call) confirmedMoves(snap *state.Snapshot, req *api.RebalanceRequest) ([]state.RebalanceMove, error) {
	type group struct{ namespace, job, name string }
	confirmed := map[group]int{}
	for _, id := range req.AllocIDs {
		a := snap.Alloc(id)
		if a == nil || !c.grant.Allows(api.CapReadJob, a.Namespace) {
			continue
		}
		if err := c.checkNamespace(a.Namespace); err != nil {
			return nil, err
		}
		confirmed[group{a.Namespace, a.JobID, a.TaskGroup}]++
	}

	plan, err := c.planRebalance(snap, req.JobID)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(plan.Moves, func(m state.RebalanceMove) bool {
		k := group{m.Namespace, m.JobID, m.TaskGroup}
		confirmed[k]--
		return len(req.AllocIDs) > 0 && confirmed[k] < 0
	}), nil
}

// restartID derives the ID of a restart from its request, so that a retry finds the restart of the first attempt.
func (c *call) restartID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", c.actor(), c.opts.namespace, c.id(), c.requestID))
	return fmt.Sprintf("%x", sum[:16])
}

func (c *call) beginRestart(r state.Restart, deployment *api.JobRegisterResponse) (*api.RestartResponse, error) {
	if _, err := c.commit(state.BeginRestart{Restart: r, Time: c.s.b.Now()}); err != nil {
		return nil, err
	}

	snap := c.s.b.State.Snapshot()
	stored := restartView(snap, cmp.Or(snap.Restart(r.ID), &r))
	return &api.RestartResponse{Restart: &stored, Deployment: deployment}, nil
}

func restartView(snap *state.Snapshot, r *state.Restart) state.Restart {
	v := *r
	v.Since = snap.Date(r.Since)
	return v
}

// allowsRestart reports whether the caller has a capability in every namespace that a restart affects.
func (c *call) allowsRestart(need api.Capability, r *state.Restart) bool {
	if r.Namespace != api.AllNamespaces {
		return c.grant.Allows(need, r.Namespace)
	}
	return !slices.ContainsFunc(r.Steps, func(s state.RestartStep) bool { return !c.grant.Allows(need, s.Namespace) })
}

func listRestarts(c *call, snap *state.Snapshot) ([]state.Restart, error) {
	job, all := c.query.Get("job"), []state.Restart{}
	affects := func(s state.RestartStep) bool { return s.Namespace == c.opts.namespace }
	for r := range snap.Restarts() {
		inNamespace := c.opts.namespace == api.AllNamespaces || c.opts.namespace == r.Namespace ||
			slices.ContainsFunc(r.Steps, affects)
		if inNamespace && (job == "" || job == r.JobID) && c.allowsRestart(api.CapReadJob, r) {
			all = append(all, restartView(snap, r))
		}
	}

	slices.SortFunc(all, func(a, b state.Restart) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })
	return all, nil
}

// restart returns the restart in the path, if the caller has the route's capability for it.
func (c *call) restart(snap *state.Snapshot) (*state.Restart, error) {
	r := snap.Restart(c.id())
	switch {
	case r != nil && c.allowsRestart(c.rt.Capability, r):
		return r, nil
	case r != nil && c.allowsRestart(api.CapReadJob, r):
		return nil, c.permissionDenied(c.rt.Capability, r.Namespace)
	}
	return nil, api.NewError(api.CodeNotFound, "list them with GET /v1/restarts", "restart %.100s not found", c.id())
}

func readRestart(c *call, snap *state.Snapshot) (*state.Restart, error) {
	r, err := c.restart(snap)
	if err != nil {
		return nil, err
	}
	return new(restartView(snap, r)), nil
}

func (c *call) steerRestart(resume bool) (*api.WriteResponse, error) {
	if _, err := c.restart(c.s.b.State.Snapshot()); err != nil {
		return nil, err
	}
	return c.commit(state.SteerRestart{RequestID: c.requestID, ID: c.id(), Resume: resume, Time: c.s.b.Now()})
}
