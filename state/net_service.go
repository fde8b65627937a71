package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Service is a network service that a group or task provides at one of its ports, with its health checks.
type Service struct {
	Name        string            `diff:",label"` // may contain expressions, which are interpolated per allocation
	Provider    string            // nomad or consul; both select the built-in service discovery
	PortLabel   string            `json:",omitempty" diff:"port"` // the label of a port of the group, or a number
	Tags        []string          `json:",omitempty"`
	CanaryTags  []string          `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	CanaryMeta  map[string]string `json:",omitempty"`
	AddressMode string            `json:",omitempty"`
	Address     string            `json:",omitempty"`
	OnUpdate    string            `json:",omitempty"`             // default for the service's checks
	TaskName    string            `json:",omitempty" diff:"task"` // for a group service, the task that provides it
	Checks      []ServiceCheck    `json:",omitempty" diff:"check"`
	Listen      int               `json:",omitempty"` // port at the service's virtual IP; for 0, see Offer.Listen
	Sticky      bool              `json:",omitempty"` // session affinity by client
	Weights     *ServiceWeights   `json:",omitempty"` // nil means equal weights
	Connect     *Connect          `json:",omitempty"` // upstreams, if any
	Ingress     *Ingress          `json:",omitempty"` // if nil, only Traefik tags can define routes
	// Aliases resolve to the addresses of the service's allocations, for tasks of the same job. From level 4 on.
	Aliases []string `json:",omitempty"`
	// Locality is "none" if clients do not prefer the allocations in their site. "" means "site". From level 5 on.
	Locality string `json:",omitempty"`
	// Failover lists the regions that receive the traffic while no allocation is ready, in order, and Export those that
	// may send traffic here. A region ignores its own name. From level 5 on.
	Failover []string `json:",omitempty"`
	Export   []string `json:",omitempty"`
	// Headless resolves the name to the addresses of the allocations, and HOSTNAME.NAME to one of them. PublishNotReady
	// includes those that are not ready. From level 5 on.
	Headless        bool `json:",omitempty"`
	PublishNotReady bool `json:",omitempty"`

	Selector *ServiceSelector `json:",omitempty"` // nil selects all allocations; from level 6 on
}

// ServiceWeights sets the relative share of connections that an allocation receives.
type ServiceWeights struct {
	Passing int // while its checks pass
	Warning int // while one of them has a warning
}

// MaxWeight limits both fields of ServiceWeights.
const MaxWeight = 100

// Types of a ServiceCheck.
const (
	CheckHTTP   = "http"
	CheckTCP    = "tcp"
	CheckGRPC   = "grpc"
	CheckScript = "script"
)

// OnUpdate modes, which determine how a ServiceCheck affects the health of its allocation.
const (
	OnUpdateHealthy        = "require_healthy"
	OnUpdateIgnoreWarnings = "ignore_warnings" // a warning counts as passing
	OnUpdateIgnore         = "ignore"
)

// ServiceCheck is a periodic health check of a service.
type ServiceCheck struct {
	Name          string              `diff:",label"`
	Type          string              // CheckHTTP, CheckTCP, CheckGRPC or CheckScript
	Path          string              `json:",omitempty"`             // http: path and query
	Method        string              `json:",omitempty"`             // http: "" means GET
	Body          string              `json:",omitempty"`             // http
	Header        map[string][]string `json:",omitempty"`             // http
	Protocol      string              `json:",omitempty"`             // http: "" means http
	PortLabel     string              `json:",omitempty" diff:"port"` // "" means the service's port
	AddressMode   string              `json:",omitempty"`
	Command       string              `json:",omitempty"` // script: exit code 0 is passing, 1 is a warning
	Args          []string            `json:",omitempty"`
	TaskName      string              `json:",omitempty" diff:"task"`         // the task that runs the script and is restarted
	GRPCService   string              `json:",omitempty" diff:"grpc_service"` // grpc: "" checks the whole server
	GRPCUseTLS    bool                `json:",omitempty" diff:"grpc_use_tls"`
	TLSServerName string              `json:",omitempty" diff:"tls_server_name"`
	TLSSkipVerify bool                `json:",omitempty" diff:"tls_skip_verify"`

	Interval      time.Duration
	Timeout       time.Duration
	InitialStatus string `json:",omitempty"` // status before the first result; "" means CheckPending
	OnUpdate      string `json:",omitempty"`
	Notes         string `json:",omitempty"`

	// Number of consecutive results that change the status. 0 means 1.
	SuccessBeforePassing   int `json:",omitempty"`
	FailuresBeforeCritical int `json:",omitempty"`
	FailuresBeforeWarning  int `json:",omitempty"` // 0 skips the warning status

	CheckRestart *CheckRestart `json:",omitempty"`
}

// CheckRestart restarts a task whose check keeps failing. The restart counts as a task failure.
type CheckRestart struct {
	Limit          int           // consecutive failures; 0 disables restarts
	Grace          time.Duration // time after a start during which failures are ignored
	IgnoreWarnings bool          `json:",omitempty"`
}

// Statuses of a check.
const (
	CheckPending  = "pending" // no result yet
	CheckPassing  = "passing"
	CheckWarning  = "warning"
	CheckCritical = "critical"
)

// CheckState is the status of one check as its node reports it. It is reported only when the status changes.
type CheckState struct {
	Name   string
	Status string // CheckPending, CheckPassing, CheckWarning or CheckCritical
	Output string `json:",omitempty"` // why the probes fail, even while the check is pending
	Since  int64  `json:",omitempty"` // the node's wall clock in nanoseconds; for display only
	// ID is GroupCheck.ID, from level 4 on. Without it, a check is identified by its position.
	ID string `json:",omitempty"`
	// Restarting is set if the check passed before a voluntary restart and has not passed since. From level 4 on.
	Restarting bool `json:",omitempty"`
	// Cause is the code for Output, if the connection is refused. From level 5 on. From level 7 on, it also marks a
	// critical check that only times out or is damped.
	Cause cause.Code `json:",omitempty"`
}

// MaxCheckOutput limits CheckState.Output, in bytes.
const MaxCheckOutput = 512

// truncateChecks returns a copy of a task's reported checks, truncated to the limits.
func truncateChecks(in []CheckState) []CheckState {
	out := slices.Clone(in[:min(len(in), maxServices*maxChecks)])
	for i := range out {
		c := &out[i]
		c.Name = truncate(c.Name, maxNameBytes)
		c.Status = truncate(c.Status, maxNameBytes)
		c.Output = PlainText(c.Output, MaxCheckOutput)
		c.ID = truncate(c.ID, maxNameBytes)
		c.Cause = cause.Code(truncate(string(c.Cause), maxNameBytes))
	}
	return out
}

func haveChecks(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if len(ts.Checks) > 0 {
			return true
		}
	}
	return false
}

// sharedServices is like AllServices, but avoids the copy if it can. The result must not be modified.
func (g *TaskGroup) sharedServices() []Service {
	for i := range g.Tasks {
		if len(g.Tasks[i].Services) > 0 {
			return g.AllServices()
		}
	}
	return g.Services
}

// AllServices returns the services of a group and its tasks. TaskName is set for task services, and may be "" for group
// services.
func (g *TaskGroup) AllServices() []Service {
	out := slices.Clone(g.Services)
	for i := range g.Tasks {
		for _, s := range g.Tasks[i].Services {
			s.TaskName = g.Tasks[i].Name
			out = append(out, s)
		}
	}
	return out
}

func (j *Job) hasServices() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return len(g.Services) > 0 || slices.ContainsFunc(g.Tasks, func(t Task) bool { return len(t.Services) > 0 })
	})
}

// DNSConfig is the content of the containers' resolv.conf.
type DNSConfig struct {
	Servers  []string `json:",omitempty"`
	Searches []string `json:",omitempty"`
	Options  []string `json:",omitempty"`
}
