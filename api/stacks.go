package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// ApplyRequest registers and stops several jobs atomically.
type ApplyRequest struct {
	Jobs  []ApplyJob
	Stops []state.JobAt `json:",omitempty"` // with the indexes at which they were read; needs Stack
	Pin   string        `json:",omitempty"` // as in JobRegisterRequest
	// Stack names the stack that the jobs are assigned to. If it is empty, each job stays in its current stack.
	Stack            string `json:",omitempty"`
	Namespace        string `json:",omitempty"` // namespace of the stack and all its jobs; empty means "default"
	StackModifyIndex uint64 `json:",omitempty"` // must match the stored stack's; 0 means it must not exist

	Allow Allow     `json:",omitzero"`
	Git   *GitApply `json:",omitempty"` // set by the run of a Git source

	Preview ApplyPreview `json:",omitzero"` // only for CheckApply

	// Variables are written in the same step as the jobs. CheckApply ignores them.
	Variables []ApplyVariable `json:",omitempty"`
	// Secrets are compared with their variables, and written in that step too. With them, Jobs may be empty.
	Secrets []ApplySecret `json:",omitempty"`

	// Manifests is that of the JobConvertResponse, if the jobs come from Kubernetes manifests. Without it, CheckApply
	// refuses converted jobs that have their source and lose restrictions; an empty one marks them as job files.
	Manifests *ManifestSet `json:",omitempty"`
}

// GitApply selects the rules and the hints for an apply that no user watches. It grants nothing that Allow does not.
type GitApply struct {
	// Directory is the name of the followed directory, if the Compose project is named after the stack instead.
	Directory string `json:",omitempty"`
}

// ManifestSet describes converted Kubernetes manifests. The cluster refuses their jobs if the result would differ from
// that of kubectl because objects or workloads are missing.
type ManifestSet struct {
	Objects []state.OriginObject     // of Secrets, only the names
	Origins map[string]*state.Origin // of the jobs, by NAMESPACE/ID
	Prune   bool                     // delete the objects of the applied jobs that Objects lacks
}

// ApplyPreview extends what CheckApply predicts.
type ApplyPreview struct {
	// Namespaces are assumed to be written first. They require the permission to write them.
	Namespaces []state.Namespace `json:",omitempty"`
	Stopped    bool              `json:",omitempty"` // the jobs are registered one by one, as stopped
	Placement  bool              `json:",omitempty"` // allocations that would not be placed are prerequisites too
	// Policies are assumed to be written too, with the same requirement.
	Policies []state.ACLPolicy `json:",omitempty"`
}

// ApplyVariable is a variable of an ApplyRequest. It requires the permissions to write the variable, and to compare
// it as CompareVariable does.
type ApplyVariable struct {
	Namespace   string
	Path        string
	Items       map[string]string
	ModifyIndex uint64 // must match the stored variable's; 0 means it must not exist
	Merge       bool   `json:",omitempty"` // keep the stored items that Items lacks
}

// ApplySecret is a Kubernetes Secret of an ApplyRequest. New items are added to its variable. To change or remove
// stored ones, or to keep them although they differ, the request needs Allow.
type ApplySecret struct {
	Namespace, Path string
	Items           map[string]string
	Decrypted       bool `json:",omitempty"` // its manifest was encrypted, so no chart has generated the values
}

// ApplyJob is a job of an ApplyRequest.
type ApplyJob struct {
	Job            *state.Job
	JobModifyIndex uint64 // must match the stored job's; 0 means it must not exist

	Submission *state.Submission `json:",omitempty"` // as in JobRegisterRequest
	Release    *state.Release    `json:",omitempty"` // likewise
	Project    *ProjectValues    `json:",omitempty"` // if the job is that of a Compose project
}

// ApplyResponse is the result of an ApplyRequest or of reverting a stack.
type ApplyResponse struct {
	Jobs      []JobRegisterResponse // in the order of the request
	Stopped   []state.JobKey        // jobs that it stopped
	Warnings  []string              `json:",omitempty"` // about a revert
	Plan      Plan                  `json:",omitzero"`  // of an apply
	Index     uint64
	RequestID string
}

// ApplyPlanResponse describes what an ApplyRequest would do. It has one plan per job, and each plan accounts for the
// resources that earlier jobs use.
type ApplyPlanResponse struct {
	Jobs []JobPlanResponse
	Plan Plan `json:",omitzero"`
}

// ApplyCheckResponse lists what the cluster lacks for the jobs of an ApplyRequest.
type ApplyCheckResponse struct {
	// Errors has one entry per job: the reason why the cluster would reject the job, or "" if it would accept it.
	Errors        []string
	Prerequisites []state.Prerequisite // of the accepted jobs
}

// StackView is a stack with its jobs.
type StackView struct {
	Namespace   string
	Name        string
	Jobs        []JobListItem        // the stack's jobs, including stopped ones
	Versions    []state.StackVersion // newest first; times in nanoseconds since the Unix epoch
	CreateIndex uint64
	ModifyIndex uint64

	Source *StackSourceView `json:",omitempty"` // nil unless the stack follows Git
}

// StackListItem is an entry in a list of stacks. A Git source that has not created its stack yet has the ModifyIndex 0.
type StackListItem struct {
	Namespace   string
	Name        string
	Version     uint64 // version of the last apply
	SubmitTime  int64  // time of the last apply, in nanoseconds since the Unix epoch
	Jobs        int    // number of jobs that are not stopped
	Running     int    // number of those jobs that are running
	CreateIndex uint64
	ModifyIndex uint64

	// For a stack that follows Git: the commit of the last run, and StackSourceView.Result, "paused" or "retrying".
	Commit       string `json:",omitempty"`
	SourceStatus string `json:",omitempty"`
}

// StackRevertRequest specifies the stack version to revert to.
type StackRevertRequest struct {
	Version uint64
	// SkipJobs accepts a revert that leaves out Kubernetes Jobs, which would run again. The warnings name them.
	SkipJobs bool `json:",omitempty"`
}

func stackRoutes() []Route {
	return []Route{
		{
			Name: "job.apply", Method: put, Path: "/v1/jobs/apply",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true, AnyNamespace: true,
			MaxBody: state.MaxAppliedBytes, Concurrency: 8,
			Request: reflect.TypeFor[ApplyRequest](), Response: reflect.TypeFor[ApplyResponse](),
			Doc: "register and stop several jobs atomically",
		},
		{
			Name: "job.apply.plan", Method: put, Path: "/v1/jobs/apply/plan",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Retry: true, AnyNamespace: true,
			MaxBody: state.MaxAppliedBytes, Concurrency: 4,
			Request: reflect.TypeFor[ApplyRequest](), Response: reflect.TypeFor[ApplyPlanResponse](),
			Doc: "dry-run an apply: show what it would place and stop",
		},
		{
			Name: "job.apply.check", Method: put, Path: "/v1/jobs/apply/check",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Retry: true, AnyNamespace: true,
			MaxBody: state.MaxAppliedBytes, Concurrency: 4,
			Request: reflect.TypeFor[ApplyRequest](), Response: reflect.TypeFor[ApplyCheckResponse](),
			Doc: "list the variables, volumes and settings that a set of jobs needs and the cluster lacks",
		},
		{
			Name: "stack.list", Method: get, Path: "/v1/stacks",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]StackListItem](),
			Doc:      "list stacks: named sets of jobs that are applied together",
		},
		{
			Name: "stack.read", Method: get, Path: "/v1/stack/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[StackView](), Doc: "read a stack with its jobs and versions",
		},
		{
			Name: "stack.revert", Method: put, Path: "/v1/stack/{id}/revert",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[StackRevertRequest](), Response: reflect.TypeFor[ApplyResponse](),
			Doc: "revert all jobs of a stack to an earlier version of the stack",
		},
		{
			Name: "stack.delete", Method: put, Path: "/v1/stack/{id}/delete",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[StackDeleteRequest](), Response: reflect.TypeFor[StackDeleteResponse](),
			Doc: "stop the jobs of a stack; once they have stopped, delete them with their secrets and builds",
		},
	}
}

// ApplyJobs registers and stops several jobs atomically.
func (c *Client) ApplyJobs(ctx context.Context, req *ApplyRequest, w WriteOptions) (*ApplyResponse, error) {
	w.Namespace = AllNamespaces // each job specifies its own namespace
	return writeInto[ApplyResponse](ctx, c, "job.apply", "", w, nil, req)
}

// PlanApply shows what ApplyJobs would do.
func (c *Client) PlanApply(ctx context.Context, req *ApplyRequest) (*ApplyPlanResponse, error) {
	return callInto[ApplyPlanResponse](ctx, c, apiCall{route: "job.apply.plan", namespace: AllNamespaces, body: req})
}

// CheckApply reports which jobs of a request the cluster would reject, and what the others need that the cluster lacks.
func (c *Client) CheckApply(ctx context.Context, req *ApplyRequest) (*ApplyCheckResponse, error) {
	call := apiCall{route: "job.apply.check", namespace: AllNamespaces, body: req}
	return callInto[ApplyCheckResponse](ctx, c, call)
}

// Stacks returns one page of stacks.
func (c *Client) Stacks(ctx context.Context, q QueryOptions) ([]StackListItem, QueryMeta, error) {
	return readInto[[]StackListItem](ctx, c, "stack.list", "", q, nil)
}

// Stack reads a stack.
func (c *Client) Stack(ctx context.Context, name string, q QueryOptions) (*StackView, QueryMeta, error) {
	return readInto[*StackView](ctx, c, "stack.read", name, q, nil)
}

// RevertStack reverts all jobs of a stack to an earlier version of the stack. It sets SkipJobs.
func (c *Client) RevertStack(ctx context.Context, name string, version uint64, w WriteOptions) (*ApplyResponse, error) {
	return writeInto[ApplyResponse](ctx, c, "stack.revert", name, w, nil,
		StackRevertRequest{Version: version, SkipJobs: true})
}

// StackDeleteRequest asks for the next step of deleting a stack.
type StackDeleteRequest struct {
	DryRun  bool `json:",omitempty"` // only list the items and check the permissions
	Volumes bool `json:",omitempty"` // also delete the volumes that the stack has created
	// Confirmed is the Items of a dry run. If it is set, the request is refused if it would delete anything else.
	Confirmed []StackItem `json:",omitempty"`
}

// StackItem is something that a stack has created or uses.
type StackItem struct {
	Kind string // job, volume, variable or image
	Name string
	Kept string `json:",omitempty"` // why it is not deleted
}

// StackDeleteResponse lists what deleting a stack removes and keeps.
type StackDeleteResponse struct {
	Items []StackItem
	// Stopping is the number of allocations that have yet to stop. Unless it is 0, nothing has been deleted, and the
	// request must be repeated.
	Stopping int
	// Unconfirmed names the unreachable nodes on which allocations may still be running.
	Unconfirmed []string `json:",omitempty"`
	Index       uint64
	RequestID   string
}

// DeleteStack stops the jobs of a stack. If they have stopped, it deletes them with their secrets and builds.
func (c *Client) DeleteStack(ctx context.Context, name string, req *StackDeleteRequest, w WriteOptions) (
	*StackDeleteResponse, error,
) {
	return writeInto[StackDeleteResponse](ctx, c, "stack.delete", name, w, nil, req)
}
