package api

import (
	"cmp"
	"context"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// RevertRequest reverts a job to an older version.
type RevertRequest struct {
	JobID               string  `json:",omitempty"` // if set, must match the path
	JobVersion          uint64  // the version to revert to
	EnforcePriorVersion *uint64 `json:",omitempty"` // if set, must match the current version
}

// JobStatusItem is a job with a summary of its allocations, for dashboards.
type JobStatusItem struct {
	Namespace     string
	ID            string
	Name          string
	Type          string
	NodePool      string
	Datacenters   []string
	Priority      int
	Version       uint64
	Stop          bool
	Status        string
	SubmitTime    int64 // nanoseconds since the Unix epoch
	ModifyIndex   uint64
	GroupCountSum int // desired number of allocations
	Allocs        []JobStatusAlloc
}

// JobStatusAlloc is one allocation of a JobStatusItem.
type JobStatusAlloc struct {
	ID            string
	Group         string
	NodeID        string
	ClientStatus  string // lost and unknown are derived from the node
	DesiredStatus string
	JobVersion    uint64
}

// JobRegisterRequest registers a job. The server reads Job as a job file in JSON.
type JobRegisterRequest struct {
	Job            *state.Job
	EnforceIndex   bool   // require JobModifyIndex to match the stored job's; 0 means it must not exist
	JobModifyIndex uint64 `json:",omitempty"`
	PreserveCounts bool   `json:",omitempty"` // existing task groups keep their count
	Pin            string `json:",omitempty"` // a Pin constant; empty means PinAuto

	PreserveResources bool `json:",omitempty"` // existing tasks keep their CPU and memory

	Submission *state.Submission `json:",omitempty"` // the job's source, stored with the version

	// Stopped stores the job without starting it, and keeps it until it is started or purged. It is refused for a job
	// that has been started.
	Stopped bool `json:",omitempty"`

	// Release records what the job was made of. Without it, the job keeps its record, and a new one is a job file.
	// So it is with an empty Origin. A cluster below level 8 stores no record.
	Release *state.Release `json:",omitempty"`

	Allow Allow `json:",omitzero"`
}

// JobRegisterResponse is the result of registering a job.
type JobRegisterResponse struct {
	Namespace      string
	ID             string
	Version        uint64
	JobModifyIndex uint64
	Changed        bool // false if the specification was already stored
	Warnings       []string
	Pins           []ImagePin `json:",omitempty"` // tags that became digests
	Index          uint64
	RequestID      string
	// FinishedAt is set if the job has already finished and will not run again. It is in nanoseconds since the Unix
	// epoch.
	FinishedAt int64 `json:",omitempty"`
	// Reason explains a version that is not an ordinary registration, such as a retry of a failed version.
	Reason string `json:",omitempty"`
	// NextRuns holds the next launch times of a periodic job, in nanoseconds since the Unix epoch.
	NextRuns []int64 `json:",omitempty"`
	// Periodic and ParameterizedJob are set for a job that has no allocations itself, but launches child jobs on a
	// schedule or when it is dispatched.
	Periodic         bool `json:",omitempty"`
	ParameterizedJob bool `json:",omitempty"`
	// Override is set if the request has set the count of a group that is scaled automatically.
	Override *ScalingOverride `json:",omitempty"`
	// DeclaredCount is set if ScaleRequest.Auto has returned a group without a scaling block to the count in its file.
	DeclaredCount *int `json:",omitempty"`

	// Stack is the job's stack, if the newest version of that has this version of the job. StackVersion is its number.
	Stack        string `json:",omitempty"`
	StackVersion uint64 `json:",omitempty"`
}

// JobPlanRequest requests a dry run of a job registration.
type JobPlanRequest struct {
	Job  *state.Job
	Diff bool   `json:",omitempty"` // accepted for compatibility: the differences are always included
	Pin  string `json:",omitempty"` // as in JobRegisterRequest

	Allow Allow `json:",omitzero"` // likewise
}

// JobPlanResponse describes what registering a job would do.
type JobPlanResponse struct {
	state.PlanView
	Warnings []string
	Pins     []ImagePin `json:",omitempty"` // tags that would become digests
	// FinishedAt and NextRuns are as in JobRegisterResponse.
	FinishedAt int64   `json:",omitempty"`
	NextRuns   []int64 `json:",omitempty"`

	Settings []deploy.Change `json:",omitempty"` // Diff in the user's terms
	// Superseded holds those of Warnings that concern a replaced env file. They do not apply to a revert.
	Superseded []string `json:",omitempty"`
}

// JobVersionsResponse lists the stored versions of a job, newest first.
type JobVersionsResponse struct {
	Versions []*state.Job
	// Diffs[i] holds the changes to Versions[i] from Versions[i+1], or from the version named in the request.
	Diffs [][]state.DiffLine
	// Settings[i] is Diffs[i] in the user's terms.
	Settings [][]deploy.Change `json:",omitempty"`
	// Commits[i] names the Git commits from which the images of Versions[i] were built, or is "".
	Commits []string `json:",omitempty"`
}

// GroupSummary counts the stored allocations of one task group by client status.
type GroupSummary struct {
	Queued   int // not placed yet
	Starting int // pending
	Running  int
	Complete int
	Failed   int
	Lost     int
	Unknown  int
	Wanted   int // the group's count, without the completed allocations of a service; 0 once the job is stopped
	Restarts int // task restarts in allocations that are desired to run
	// Progress is set for batch jobs. It does not count allocations that were replaced.
	Progress *state.Progress `json:",omitempty"`
	Ready    int             // running allocations whose checks pass, without canaries
	Sleeping bool            `json:",omitempty"` // the group is scaled to zero until a request arrives
	// OutOfTime counts those of Failed that have exceeded max_run_duration without fail_on_timeout.
	OutOfTime int `json:",omitempty"`
}

// JobSummary counts the allocations of a job by task group.
type JobSummary struct {
	Namespace string
	JobID     string
	Summary   map[string]GroupSummary
	Children  *RunCounts `json:",omitempty"` // set for periodic and parameterized jobs
	// Condition is empty if the server is too old to derive it.
	Condition state.JobCondition `json:",omitzero"`
}

// JobListItem is an entry in a list of jobs.
type JobListItem struct {
	ID                string
	Name              string
	Namespace         string
	Type              string
	Priority          int
	Datacenters       []string
	NodePool          string
	Stop              bool
	Status            string // derived: a state.JobStatus constant
	StatusDescription string `json:",omitempty"`
	JobSummary        JobSummary
	Version           uint64
	SubmitTime        int64 // nanoseconds since the Unix epoch
	CreateIndex       uint64
	ModifyIndex       uint64
	JobModifyIndex    uint64
	Meta              map[string]string `json:",omitempty"`
	ParentID          string            `json:",omitempty"` // the job that launched this one
	Periodic          bool              `json:",omitempty"`
	ParameterizedJob  bool              `json:",omitempty"`
	Stack             string            `json:",omitempty"` // the stack that the job belongs to
	ScheduleOf        string            `json:",omitempty"` // the job whose scheduled group this one runs
	NewerImages       int               `json:",omitempty"` // the number of images whose tags have moved
	Standing          state.Standing    // health summary; jobs that need attention sort first

	// Images and Routes have up to 8 entries each. They are set with ?details, if the caller may read the job, and
	// after the list has been filtered and sorted.
	Images []string             `json:",omitempty"`
	Routes []state.IngressRoute `json:",omitempty"`
}

// JobView is a job with its derived status.
type JobView struct {
	*state.Job
	Status            string
	StatusDescription string `json:",omitempty"`
	JobSummary        JobSummary
	NextRuns          []int64 `json:",omitempty"` // as in JobRegisterResponse
	HasSubmission     bool    `json:",omitempty"` // whether the job's source is stored

	NewerImages []state.NewerImage `json:",omitempty"` // the images whose tags have moved
	Release     *state.Release     `json:",omitempty"` // of this version; servers below level 8 omit it
}

func jobRoutes() []Route {
	return []Route{
		{
			Name: "job.list", Method: get, Path: "/v1/jobs",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query:    []string{"details"},
			Response: reflect.TypeFor[[]JobListItem](), Doc: "list jobs with their status and allocation counts",
		},
		{
			Name: "job.statuses", Method: get, Path: "/v1/jobs/statuses",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]JobStatusItem](), Doc: "list jobs with a summary of their allocations",
		},
		{
			Name: "job.read", Method: get, Path: "/v1/job/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[JobView](), Doc: "read a job with its status and allocation counts",
		},
		{
			Name: "job.summary", Method: get, Path: "/v1/job/{id}/summary",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[JobSummary](), Doc: "count the allocations of a job by status",
		},
		{
			Name: "job.allocations", Method: get, Path: "/v1/job/{id}/allocations",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query: []string{"resources"}, Response: reflect.TypeFor[[]AllocListItem](),
			Doc: "list the allocations of a job",
		},
		{
			Name: "job.versions", Method: get, Path: "/v1/job/{id}/versions",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Query:    []string{"diff_version", "diff_tag"},
			Response: reflect.TypeFor[JobVersionsResponse](),
			Doc:      "list the stored versions of a job and their differences, newest first",
		},
		{
			Name: "job.scale-status", Method: get, Path: "/v1/job/{id}/scale",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[JobScaleStatus](),
			Doc:      "read the counts, scaling policies, load and scaling events of a job's task groups",
		},
		{
			Name: "advice", Method: get, Path: "/v1/advice",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, Concurrency: 4,
			Query: []string{"job"}, Response: reflect.TypeFor[[]TaskAdvice](),
			Doc: "recommend CPU and memory for tasks from their usage history; ?job=ID selects one job",
		},
		{
			Name: "job.why", Method: get, Path: "/v1/job/{id}/why",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Concurrency: 16,
			Response: reflect.TypeFor[state.Explanation](),
			Doc:      "explain which nodes can run more allocations of a job, and why the others cannot",
		},
		{
			Name: "job.plan", Method: put, Path: "/v1/job/{id}/plan",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[JobPlanRequest](), Response: reflect.TypeFor[JobPlanResponse](),
			Doc: "dry-run a registration: show what it would place and stop",
		},
	}
}

func jobWriteRoutes() []Route {
	return []Route{
		{
			Name: "job.register", Method: put, Path: "/v1/jobs",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[JobRegisterRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "create a job, update it, or start it again if it is stopped",
		},
		{
			Name: "job.stop", Method: del, Path: "/v1/job/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"purge", "no_shutdown_delay"},
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "stop a job; ?purge deletes it once its allocations have stopped",
		},
		{
			Name: "job.start", Method: put, Path: "/v1/job/{id}/start",
			Capability: CapSubmitJob, Scope: ScopeNamespace,
			Where: AtLeader, Write: true, Retry: true, Query: []string{"force", "fail_fast"},
			Response: reflect.TypeFor[JobRegisterResponse](),
			Doc:      "start a stopped job as it last served; ?force also reruns a finished job",
		},
		{
			Name: "job.scale", Method: put, Path: "/v1/job/{id}/scale",
			Capability: CapScaleJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[ScaleRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "change the count of a task group, or return it to the autoscaler",
		},
		{
			Name: "job.revert", Method: put, Path: "/v1/job/{id}/revert",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[RevertRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "revert a job to an older version",
		},
		jobPullRoute(),
	}
}

// Jobs returns one page of jobs.
func (c *Client) Jobs(ctx context.Context, q QueryOptions) ([]JobListItem, QueryMeta, error) {
	return readInto[[]JobListItem](ctx, c, "job.list", "", q, nil)
}

// RegisterJob registers a job.
func (c *Client) RegisterJob(
	ctx context.Context, req *JobRegisterRequest, w WriteOptions,
) (*JobRegisterResponse, error) {
	if w.Namespace == "" && req.Job != nil {
		w.Namespace = req.Job.Namespace
	}
	return writeInto[JobRegisterResponse](ctx, c, "job.register", "", w, nil, req)
}

// Job reads a job.
func (c *Client) Job(ctx context.Context, id string, q QueryOptions) (*JobView, QueryMeta, error) {
	return readInto[*JobView](ctx, c, "job.read", id, q, nil)
}

// StopJob stops a job. With purge, the cluster deletes the job once its allocations have stopped.
func (c *Client) StopJob(ctx context.Context, id string, purge bool, w WriteOptions) (*WriteResponse, error) {
	query := w.stopQuery()
	if purge {
		query.Set("purge", "true")
	}
	return writeInto[WriteResponse](ctx, c, "job.stop", id, w, query, nil)
}

// PlanJob shows what registering a job would do.
func (c *Client) PlanJob(ctx context.Context, job *state.Job, q QueryOptions) (*JobPlanResponse, error) {
	return c.PlanJobAs(ctx, &JobPlanRequest{Job: job}, q)
}

// PlanJobAs is like PlanJob, but accepts all options.
func (c *Client) PlanJobAs(ctx context.Context, req *JobPlanRequest, q QueryOptions) (*JobPlanResponse, error) {
	x := apiCall{route: "job.plan", id: req.Job.ID, namespace: cmp.Or(q.Namespace, req.Job.Namespace), body: req}
	return callInto[JobPlanResponse](ctx, c, x)
}

// JobAllocations returns one page of a job's allocations.
func (c *Client) JobAllocations(ctx context.Context, id string, q QueryOptions) ([]AllocListItem, QueryMeta, error) {
	return readInto[[]AllocListItem](ctx, c, "job.allocations", id, q, nil)
}

// JobVersions reads the stored versions of a job, newest first.
func (c *Client) JobVersions(ctx context.Context, id string, q QueryOptions) (*JobVersionsResponse, QueryMeta, error) {
	return readInto[*JobVersionsResponse](ctx, c, "job.versions", id, q, nil)
}

// CompareJobVersions is like JobVersions, but compares each version with the given one.
func (c *Client) CompareJobVersions(ctx context.Context, id string, base uint64, q QueryOptions) (
	*JobVersionsResponse, QueryMeta, error,
) {
	return readInto[*JobVersionsResponse](ctx, c, "job.versions", id, q, uintQuery("diff_version", &base))
}

// ExplainJob explains which nodes can run more allocations of a job.
func (c *Client) ExplainJob(ctx context.Context, id string, q QueryOptions) (*state.Explanation, QueryMeta, error) {
	return readInto[*state.Explanation](ctx, c, "job.why", id, q, nil)
}

// FindJob returns the job whose ID equals prefix, or the only one whose ID starts with it. It returns ErrNotFound if no
// job matches and ErrConflict if several do.
func (c *Client) FindJob(ctx context.Context, prefix string, q QueryOptions) (JobListItem, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.Jobs(ctx, q)
	if err == nil && meta.NextToken != "" && cmp.Or(q.Namespace, c.cfg.Namespace) == AllNamespaces {
		q.PerPage = 0 // an exact match may be in a later namespace
		items, meta, err = All(ctx, c.Jobs, q)
	}
	if err != nil {
		return JobListItem{}, err
	}
	var namespaces []string
	for _, j := range items {
		if j.ID == prefix {
			namespaces = append(namespaces, j.Namespace)
		}
	}
	if len(namespaces) > 1 {
		return JobListItem{}, NewError(CodeConflict, "specify the namespace",
			"job %q exists in several namespaces: %s", prefix, strings.Join(namespaces, ", "))
	}

	// One-off jobs do not make the prefix of a service ambiguous.
	if len(items) > 1 && items[0].Type == state.JobTypeService {
		parent := items[0].ID
		items = slices.DeleteFunc(items, func(j JobListItem) bool { return j.ParentID == parent })
	}
	return uniqueMatch("job", prefix, meta.NextToken != "", items, func(j JobListItem) string { return j.ID })
}

// StartJob starts a stopped job again, as it was registered.
func (c *Client) StartJob(ctx context.Context, id string, w WriteOptions) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.start", id, w, nil, nil)
}

// RunJobAgain is like StartJob, but also reruns a job that has finished.
func (c *Client) RunJobAgain(ctx context.Context, id string, w WriteOptions) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.start", id, w, url.Values{"force": {"true"}}, nil)
}

// RevertJob reverts a job to an older version. If prior is not nil, it must be the current version.
func (c *Client) RevertJob(
	ctx context.Context, id string, version uint64, prior *uint64, w WriteOptions,
) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.revert", id, w, nil,
		RevertRequest{JobVersion: version, EnforcePriorVersion: prior})
}

// TagRequest tags a job version.
type TagRequest struct {
	Version     *uint64 `json:",omitempty"` // nil for the current version
	Description string  `json:",omitempty"`
	Latest      bool    `json:",omitempty"` // treat Version 0, which Nomad's clients always send, as the current version
}

func versionTagRoutes() []Route {
	return []Route{
		{
			Name: "job.tag", Method: put, Path: "/v1/job/{id}/tag",
			Capability: CapSubmitJob, Scope: ScopeNamespace,
			Where: AtLeader, Write: true, Retry: true, Query: []string{"tag"},
			Request: reflect.TypeFor[TagRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "tag a job version with ?tag; tagged versions are not garbage-collected",
		},
		{
			Name: "job.untag", Method: del, Path: "/v1/job/{id}/tag",
			Capability: CapSubmitJob, Scope: ScopeNamespace,
			Where: AtLeader, Write: true, Retry: true, Query: []string{"tag"},
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "remove ?tag from the version of a job that has it",
		},
	}
}

// TagJobVersion tags a job version.
func (c *Client) TagJobVersion(
	ctx context.Context, id, tag string, req TagRequest, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "job.tag", id, w, url.Values{"tag": {tag}}, req)
}

// UntagJobVersion removes a tag from the version of a job that has it.
func (c *Client) UntagJobVersion(ctx context.Context, id, tag string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "job.untag", id, w, url.Values{"tag": {tag}}, nil)
}

// JobPullRequest selects the tasks whose tags are resolved again. An empty list selects all.
type JobPullRequest struct {
	Groups []string `json:",omitempty"`
	Tasks  []string `json:",omitempty"`
}

func jobPullRoute() Route {
	return Route{
		Name: "job.pull", Method: put, Path: "/v1/job/{id}/pull",
		Capability: CapAllocLifecycle, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
		Request: reflect.TypeFor[JobPullRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
		Doc: "deploy the newest builds for the tasks with force_pull, as the first step of a restart",
	}
}

// PullJob registers a version of a service or system job in which the tasks with force_pull have the newest builds of
// their tags. Pins lists the tasks that have changed. Without any, there is no new version.
func (c *Client) PullJob(
	ctx context.Context, id string, req *JobPullRequest, w WriteOptions,
) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.pull", id, w, nil, req)
}
