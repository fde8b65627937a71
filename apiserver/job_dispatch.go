package apiserver

import (
	"cmp"
	"encoding/base64"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func dispatchHandlers() handlers {
	return handlers{
		"job.dispatch":       withBody(dispatchJob),
		"job.periodic.force": respond(forceJob),
	}
}

func dispatchJob(c *call, req *api.DispatchRequest) (*api.DispatchResponse, error) {
	if req.JobID != "" && req.JobID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match %q in the request body",
			c.id(), req.JobID)
	}
	job, err := c.job(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	if job.Periodic != nil {
		return nil, api.NewError(api.CodeConflict, "start a run with "+jobCommand("periodic force", job),
			"job %s is periodic, not parameterized", job.ID)
	}
	token := cmp.Or(req.IdempotencyToken, c.query.Get("idempotency_token"))
	if token != "" {
		c.requestID = "" // an idempotency token is unique only within its job
	}
	return c.dispatch(state.DispatchJob{
		RunID:    state.DispatchID(job.ID, req.IDPrefixTemplate, c.s.date().Unix(), uuid.New().String()[:8]),
		Meta:     req.Meta,
		Priority: req.Priority,
		Payload:  base64.StdEncoding.EncodeToString(req.Payload), IdempotencyToken: token,
	})
}

func forceJob(c *call) (*api.DispatchResponse, error) {
	job, err := c.job(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	if job.Periodic == nil {
		return nil, api.NewError(api.CodeConflict, "", "job %s is not periodic", job.ID)
	}
	id := state.PeriodicID(job.ID, c.s.date().Unix())
	for c.s.b.State.Snapshot().Job(job.Namespace, id) != nil { // the ID contains the time in seconds
		if err := pause.For(c.ctx, time.Second); err != nil {
			return nil, err
		}
		id = state.PeriodicID(job.ID, c.s.date().Unix())
	}
	return c.dispatch(state.DispatchJob{RunID: id})
}

// dispatch proposes a run of the job in the path.
func (c *call) dispatch(cmd state.DispatchJob) (*api.DispatchResponse, error) {
	cmd.RequestID = c.requestID
	cmd.Namespace, cmd.JobID = c.opts.namespace, c.id()
	if err := c.checkMounts(c.s.b.State.Snapshot().Job(cmd.Namespace, cmd.JobID)); err != nil {
		return nil, err
	}
	warning, err := c.refreshForRun(cmd)
	if err != nil {
		return nil, err
	}
	cmd.Time, cmd.Reason = c.s.b.Now(), warning

	res, err := propose[state.RegisterJobResult](c, cmd)
	if err != nil {
		return nil, err
	}
	return &api.DispatchResponse{
		Namespace: res.Namespace, DispatchedJobID: res.JobID, JobModifyIndex: res.JobModifyIndex,
		JobCreateIndex: res.JobModifyIndex, Repeated: !res.Changed, Index: c.index, RequestID: c.requestID,
		Warning: warning,
	}, nil
}

// refreshForRun gives a job the newest builds that it asks for, if the caller may start the run.
func (c *call) refreshForRun(cmd state.DispatchJob) (warning string, err error) {
	if j := c.s.b.State.Snapshot().Job(cmd.Namespace, cmd.JobID); j == nil || !imageshare.HasPinnedNewest(j) {
		return "", nil
	}
	if err := c.admit(cmd); err != nil {
		return "", err
	}
	return c.awaitNewest(state.JobKey{Namespace: cmd.Namespace, ID: cmd.JobID}), nil
}

// shownRuns is the number of upcoming runs in a response.
const shownRuns = 3

// nextRuns returns the next launch times of a periodic job.
func nextRuns(j *state.Job, date time.Time) (out []int64) {
	for _, at := range j.Next(date, shownRuns) {
		out = append(out, at.UnixNano())
	}
	return out
}

// countRuns counts the child jobs of a periodic or parameterized job by status. It returns nil for other jobs.
func countRuns(snap *state.Snapshot, j *state.Job) *api.RunCounts {
	if !j.StartsRuns() {
		return nil
	}
	out := &api.RunCounts{}
	for run := range snap.RunsOf(j.Namespace, j.ID) {
		switch snap.JobStatus(run) {
		case state.JobStatusPending:
			out.Pending++
		case state.JobStatusRunning:
			out.Running++
		default:
			out.Dead++
		}
	}
	return out
}
