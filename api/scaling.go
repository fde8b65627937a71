package api

import (
	"context"
	"net/url"
	"time"

	"github.com/drover-io/drover/state"
)

// ScaleRequest changes the count of a task group. If the group has a scaling block, the change creates no job version
// and overrides the autoscaler for state.ScalingOverrideTime.
type ScaleRequest struct {
	Count          *int              // allocations, 0 or more
	Target         map[string]string `json:",omitempty"` // {"Group": name}; optional when the job has one group
	JobModifyIndex uint64            `json:",omitempty"` // must match the stored job's; 0 disables the check
	Message        string            `json:",omitempty"` // stored with the scaling event
	Auto           bool              `json:",omitempty"` // instead of Count: end the override, or return to the file's count
}

// JobScaleStatus describes the counts of a job. It extends the response of Nomad's API.
type JobScaleStatus struct {
	JobID          string
	Namespace      string
	JobCreateIndex uint64
	JobModifyIndex uint64
	JobStopped     bool
	TaskGroups     map[string]GroupScaleStatus
}

// GroupScaleStatus describes the count of a task group.
type GroupScaleStatus struct {
	Desired   int
	Placed    int // allocations that are pending or running
	Running   int
	Healthy   int
	Unhealthy int
	Events    []ScalingEvent // newest first

	Declared int              // the count in the job file
	Scaling  *state.Scaling   `json:",omitempty"`
	Override *ScalingOverride `json:",omitempty"`
	// Load is set for a group that is scaled automatically, unless the response comes from a follower.
	Load *state.ScalingLoad `json:",omitempty"`

	Tasks []TaskScaleStatus `json:",omitempty"` // one for each scaling block of a task
}

// TaskScaleStatus describes one resource of a task that is scaled vertically.
type TaskScaleStatus struct {
	Task string
	state.TaskScaling
	Declared int // the amount in the job file
	Current  int
	Unit     string // MiB, MHz or millicores
}

// ScalingOverride is a count that a user has set, and that the autoscaler respects.
type ScalingOverride struct {
	Count   int
	Ceiling bool  // Count is an upper instead of a lower bound
	Until   int64 // nanoseconds since the Unix epoch
}

// ScalingEvent is one change of a group's count, or of the size of one of its tasks.
type ScalingEvent struct {
	Count         int
	PreviousCount int
	Error         bool // always false: failed attempts are not recorded
	Message       string
	Time          int64 // nanoseconds since the Unix epoch
	CreateIndex   uint64
	By            string            // a state.ScaledBy constant
	Actor         string            `json:",omitempty"` // the user
	Resize        *state.TaskResize `json:",omitempty"` // set by vertical scaling, which leaves the count unchanged
}

// ScaleJob changes the count of a task group; group may be "" when the job has one.
func (c *Client) ScaleJob(
	ctx context.Context, id, group string, count int, w WriteOptions,
) (*JobRegisterResponse, error) {
	req := ScaleRequest{Count: &count}
	if group != "" {
		req.Target = map[string]string{"Group": group}
	}
	return writeInto[JobRegisterResponse](ctx, c, "job.scale", id, w, nil, req)
}

// Scale is like ScaleJob, but takes a whole request.
func (c *Client) Scale(ctx context.Context, id string, req ScaleRequest, w WriteOptions) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.scale", id, w, nil, req)
}

// JobScaleStatus returns the counts, scaling policies, load and scaling events of a job.
func (c *Client) JobScaleStatus(ctx context.Context, id string, q QueryOptions) (*JobScaleStatus, QueryMeta, error) {
	status, meta, err := readInto[JobScaleStatus](ctx, c, "job.scale-status", id, q, nil)
	if err != nil {
		return nil, meta, err
	}
	return &status, meta, nil
}

// TaskAdvice is the recommendation for the resources of one task.
type TaskAdvice struct {
	Namespace    string
	JobID        string
	TaskGroup    string
	Task         string
	Allocations  int           // the number that should be running
	History      time.Duration // the time for which the task's usage is known
	CPU          ResourceAdvice
	Memory       ResourceAdvice
	MissingNodes []string `json:",omitempty"` // names of the nodes whose history could not be read
	Notes        []string `json:",omitempty"` // why there is no advice, or what limits it
}

// ResourceAdvice compares the reservation of one resource with its usage.
type ResourceAdvice struct {
	Unit     string // MiB, MHz or millicores
	Reserved int
	Measured bool // Used is known
	Used     int  // the highest memory usage, or the 95th percentile of the CPU usage
	Advised  int  // 0 if there is no advice
	Frees    int  // over all allocations; negative if the task needs more
}

// Advice recommends resources for the tasks of a job, or of all running jobs if id is "".
func (c *Client) Advice(ctx context.Context, id string, q QueryOptions) ([]TaskAdvice, error) {
	extra := url.Values{}
	if id != "" {
		extra.Set("job", id)
	}
	out, _, err := readInto[[]TaskAdvice](ctx, c, "advice", "", q, extra)
	return out, err
}
