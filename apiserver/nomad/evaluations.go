package nomad

import (
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
	"github.com/drover-io/drover/state"
)

// evalRef names the evaluation of a change in the response to it.
type evalRef struct {
	EvalID          string
	EvalCreateIndex uint64
}

func newEvalRef(namespace, jobID string, trigger evaluation.Trigger, index uint64) evalRef {
	return evalRef{evaluation.ID(namespace, jobID, trigger, index), index}
}

// lastTrigger returns the kind of the last change that a user made to a job.
func lastTrigger(j *state.Job) evaluation.Trigger {
	if j.Stop {
		return evaluation.Deregister
	}
	return evaluation.Register
}

// eval is an evaluation in Nomad's format.
type eval struct {
	api.Evaluation
	FailedTGAllocs    map[string]failure
	QueuedAllocations map[string]int
}

func evalOf(e api.Evaluation) eval {
	out := eval{Evaluation: e, FailedTGAllocs: failuresOf(e.Unplaced), QueuedAllocations: map[string]int{}}
	for _, g := range e.Unplaced {
		out.QueuedAllocations[g.TaskGroup] = g.Unplaced
	}
	// Nomad's command line exits with 0 for a failed evaluation, unless it names a group.
	for group, n := range e.Unhealthy {
		out.FailedTGAllocs[group] = failure{NodesEvaluated: n, CoalescedFailures: n - 1,
			DimensionExhausted: map[string]int{"health: the allocation was placed but is unhealthy": n}}
	}
	out.Unplaced, out.Unhealthy = nil, nil
	return out
}

// changeOf returns a handler for a route that changes an allocation or a deployment. It adds the evaluation of the
// change to the response. read is the route that reads the object, to find its job.
func changeOf(read string, trigger evaluation.Trigger) func(x *exchange) (any, error) {
	return func(x *exchange) (any, error) {
		var body any
		if x.route.Request != nil {
			req, err := decodeObject(x)
			if err != nil {
				return nil, err
			}
			delete(req, "PromotedAt") // the client's clock
			body = req
		}
		var out struct {
			api.WriteResponse
			evalRef
			DeploymentModifyIndex uint64 `json:",omitempty"`
		}
		var owner struct{ Namespace, JobID string }
		readErr := x.lookup(read, x.id(), nil, &owner)
		if readErr != nil && !errors.Is(readErr, api.ErrForbidden) && !errors.Is(readErr, api.ErrNotFound) {
			return nil, readErr
		}
		if err := x.call(x.route.Name, x.id(), x.query, body, &out.WriteResponse); err != nil {
			return nil, err
		}
		if readErr == nil { // otherwise the caller could not read the evaluation either
			out.evalRef = newEvalRef(owner.Namespace, owner.JobID, trigger, out.Index)
		}
		if trigger == evaluation.Deployment {
			out.DeploymentModifyIndex = out.Index
		}
		return out, nil
	}
}
