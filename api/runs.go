package api

import (
	"context"
	"reflect"
)

// DispatchRequest starts a run of a parameterized job.
type DispatchRequest struct {
	JobID            string            `json:",omitempty"`                 // if set, must match the path
	Payload          []byte            `json:",omitempty"`                 // at most 16 KiB, as the job allows
	Meta             map[string]string `json:",omitempty"`                 // keys that the job allows
	IDPrefixTemplate string            `json:"IdPrefixTemplate,omitempty"` // inserted before the timestamp in the child job's ID

	Priority int `json:",omitempty"` // priority of the child job; 0 inherits the parent's

	// IdempotencyToken is equivalent to ?idempotency_token. If a child job that was dispatched with the same token
	// still exists, it is returned instead of a new one.
	IdempotencyToken string `json:",omitempty"`
}

// DispatchResponse identifies the run that was started, which is a separate child job.
type DispatchResponse struct {
	Namespace       string
	DispatchedJobID string
	JobModifyIndex  uint64
	JobCreateIndex  uint64
	Repeated        bool `json:",omitempty"` // the child job was dispatched earlier with the same token
	Index           uint64
	RequestID       string
	// Warning says why the run does not have the newest build that a task asks for.
	Warning string `json:",omitempty"`
}

// RunCounts counts the runs that a job has started and that are still stored.
type RunCounts struct{ Pending, Running, Dead int }

func runRoutes() []Route {
	return []Route{
		{
			Name: "job.dispatch", Method: put, Path: "/v1/job/{id}/dispatch",
			Capability: CapDispatchJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[DispatchRequest](), Response: reflect.TypeFor[DispatchResponse](),
			Doc: "start a run of a parameterized job",
		},
		{
			Name: "job.periodic.force", Method: put, Path: "/v1/job/{id}/periodic/force",
			Capability: CapDispatchJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[DispatchResponse](), Doc: "start a run of a periodic job now",
		},
	}
}

// DispatchJob starts a run of a parameterized job.
func (c *Client) DispatchJob(
	ctx context.Context, id string, req *DispatchRequest, w WriteOptions,
) (*DispatchResponse, error) {
	return writeInto[DispatchResponse](ctx, c, "job.dispatch", id, w, nil, req)
}

// ForcePeriodicJob starts a run of a periodic job now.
func (c *Client) ForcePeriodicJob(ctx context.Context, id string, w WriteOptions) (*DispatchResponse, error) {
	return writeInto[DispatchResponse](ctx, c, "job.periodic.force", id, w, nil, nil)
}

// RunsOf lists the runs that a job has started and that are still stored.
func (c *Client) RunsOf(ctx context.Context, id string, q QueryOptions) ([]JobListItem, QueryMeta, error) {
	q.Prefix = id + "/"
	jobs, meta, err := All(ctx, c.Jobs, q)
	runs := jobs[:0]
	for _, j := range jobs {
		if j.ParentID == id {
			runs = append(runs, j)
		}
	}
	return runs, meta, err
}
