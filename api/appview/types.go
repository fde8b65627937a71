package appview

import "github.com/drover-io/drover/state"

// JobPrefix and a job's ID select the application that the job belongs to.
const JobPrefix = "job:"

// ApplicationOrigin is what an application was created from.
type ApplicationOrigin string

// Values of ApplicationOrigin.
const (
	FromDeploy     ApplicationOrigin = "deploy"
	FromCompose    ApplicationOrigin = "compose"
	FromKubernetes ApplicationOrigin = "kubernetes"
	FromJobFile    ApplicationOrigin = "job_file"
	FromGit        ApplicationOrigin = "git"
)

// ApplicationSummary holds the fields by which a list of applications can be filtered and sorted.
//
// Releases, commits, authors, times and images are those of the version that runs. That is the older one for as long as
// a deployment has not replaced all its replicas.
type ApplicationSummary struct {
	ID        string // Name, after JobPrefix if that alone would select another application
	Name      string
	Namespace string
	IsStack   bool     // Name is that of a stack or Git source, and not that of a job
	Jobs      []string // IDs, without runs, one-off jobs and the jobs that an apply has removed

	State    state.Standing // the most urgent of its jobs and its Git source
	StateJob string         `json:",omitempty"` // the job that determines State; empty if the source does

	Release     *uint64 `json:",omitempty"` // the version of the stack or job; nil until a source has created the stack
	DeployTime  int64   `json:",omitempty"` // of Release, or of a later change to one of its jobs other than scaling
	NewerImages int     `json:",omitempty"` // the number of images whose tags have moved

	// NewerRelease is the newest release, if that is not Release: it is being deployed, has failed, or was undone.
	NewerRelease *uint64 `json:",omitempty"`
}

// ApplicationListItem is an entry in a list of applications.
type ApplicationListItem struct {
	ApplicationSummary
	Condition    *state.JobCondition `json:",omitempty"` // of StateJob; "down" outranks a failed deployment
	Ready        int                 // replicas of its service and system jobs
	Wanted       int
	SourceStatus string `json:",omitempty"` // as in a list of stacks

	// The other fields are set if the caller may read the jobs.
	Origin     ApplicationOrigin    `json:",omitempty"`
	Commit     string               `json:",omitempty"` // abbreviated; of the source or the builds, if known
	DeployedBy string               `json:",omitempty"` // as Job.SubmittedBy
	Routes     []state.IngressRoute `json:",omitempty"`
}

// ApplicationView is an application with its parts.
type ApplicationView struct {
	ApplicationListItem
	Processes []ApplicationProcess
	Commands  []ApplicationCommand
	Volumes   []ApplicationVolume
}

// ApplicationProcess is a group of a job that has allocations, and not runs.
type ApplicationProcess struct {
	Name       string // the group's name, the job's if it has one group, or JOB/GROUP if that is ambiguous
	Job        string
	JobType    string
	Group      string
	Tasks      []string // the main task is first
	Image      string   `json:",omitempty"` // of the main task
	State      state.Standing
	Ready      int
	Wanted     int
	Sleeping   bool              `json:",omitempty"` // scaled to zero until a request arrives
	NewerImage *state.NewerImage `json:",omitempty"` // of one of its tasks
}

// ApplicationCommand is a periodic or parameterized job.
type ApplicationCommand struct {
	Name string
	Job  string `json:",omitempty"` // empty for a scheduled group until its first deployment has succeeded

	Schedule      []string `json:",omitempty"` // cron expressions
	TimeZone      string   `json:",omitempty"`
	Parameterized bool     `json:",omitempty"`
	Command       []string `json:",omitempty"` // of the main task; empty if it runs the image's
	Image         string   `json:",omitempty"`

	State      state.Standing    // scheduled, stopped, or what is wrong with its runs
	NextRun    int64             `json:",omitempty"`
	LastRun    *ApplicationRun   `json:",omitempty"` // the newest, which may be active
	NewerImage *state.NewerImage `json:",omitempty"`
}

// ApplicationRun is a run of an ApplicationCommand.
type ApplicationRun struct {
	Job    string
	Time   int64  // at which it was launched
	Result string // "running", "succeeded", "failed", or "stopped" if a user has dismissed it
}

// ApplicationVolume is a volume that a process or command mounts.
type ApplicationVolume struct {
	Name     string // the source in the job; with PerAlloc, the volumes are NAME[0], NAME[1] and so on
	Type     string // as the job requests it
	PerAlloc bool   `json:",omitempty"`
	Mounts   []ApplicationMount
}

// ApplicationMount is the use of an ApplicationVolume by a task.
type ApplicationMount struct {
	Process  string // the Name of a process or command
	Job      string
	Group    string
	Path     string
	ReadOnly bool `json:",omitempty"`
}
