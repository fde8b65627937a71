package api

import (
	"reflect"

	"github.com/drover-io/drover/state"
)

// Evaluation is the outcome of one change to a job: the deployment that it started, or the allocations that cannot be
// placed. Evaluations exist for Nomad's clients. They are derived from the job and are not stored.
type Evaluation struct {
	ID                string
	Namespace         string
	JobID             string // empty if the job was purged
	Type              string // the job's type
	Priority          int
	TriggeredBy       string // the kind of change, such as job-register
	JobModifyIndex    uint64
	DeploymentID      string
	Status            string // pending, complete, failed or blocked
	StatusDescription string
	BlockedEval       string // the evaluation that waits for capacity
	PreviousEval      string // the evaluation that this one is the BlockedEval of
	CreateIndex       uint64 // Raft index of the change
	ModifyIndex       uint64
	CreateTime        int64 // when the job version was submitted, in nanoseconds since the Unix epoch
	ModifyTime        int64

	Unplaced  []state.GroupExplanation `json:",omitempty"` // groups with allocations that cannot be placed
	Unhealthy map[string]int           `json:",omitempty"` // by group, allocations that failed outside a deployment
}

func evaluationRoutes() []Route {
	route := func(name, path string, scope Scope, response reflect.Type, doc string) Route {
		return Route{
			Name: name, Method: get, Path: path, Capability: CapReadJob, Scope: scope, Where: AtLeader, Stale: true,
			Blocking: true, List: response.Kind() == reflect.Slice, Response: response, Doc: doc,
		}
	}
	return []Route{
		route("evaluation.list", "/v1/evaluations", ScopeFilter, reflect.TypeFor[[]Evaluation](),
			"list evaluations, which are derived from job versions for Nomad's clients"),
		route("evaluation.read", "/v1/evaluation/{id}", ScopeFilter, reflect.TypeFor[Evaluation](),
			"read an evaluation: the deployment or the placement failures that a change led to"),
		route("evaluation.allocations", "/v1/evaluation/{id}/allocations", ScopeFilter,
			reflect.TypeFor[[]AllocListItem](), "list the allocations that a change has placed"),
		route("job.evaluations", "/v1/job/{id}/evaluations", ScopeNamespace, reflect.TypeFor[[]Evaluation](),
			"list the evaluations of a job"),
	}
}
