package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Service is what a group or a task offers to others at one of its ports, with the checks that say whether it does.
type Service struct {
	Name        string            // may have expressions that the node replaces
	Provider    string            // as written: nomad or consul, which both mean the built-in one
	PortLabel   string            `json:",omitempty"` // the label of a port of the group, or a number
	Tags        []string          `json:",omitempty"`
	CanaryTags  []string          `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	CanaryMeta  map[string]string `json:",omitempty"`
	AddressMode string            `json:",omitempty"`
	Address     string            `json:",omitempty"`
	OnUpdate    string            `json:",omitempty"` // of checks that say nothing else
	TaskName    string            `json:",omitempty"` // of a group's service: the task that is behind it
	Checks      []ServiceCheck    `json:",omitempty"`
	Listen      int               `json:",omitempty"` // port of the service's own address; 0: see Offer.Listen
	Sticky      bool              `json:",omitempty"` // a client meets the same allocation again
	Weights     *ServiceWeights   `json:",omitempty"` // nil: all allocations get the same share
	Connect     *Connect          `json:",omitempty"` // nil: its allocations find services by their names alone
	Ingress     *Ingress          `json:",omitempty"` // nil: nothing but tags leads here from outside
	// Aliases resolve to the addresses of the service's allocations, for tasks of the same job. From level 4 on.
	Aliases []string `json:",omitempty"`
}

// ServiceWeights is the share of the connections that an allocation gets, beside those of the others.
type ServiceWeights struct {
	Passing int // while its checks pass
	Warning int // while one of them has a warning
}

// MaxWeight bounds both.
const MaxWeight = 100

// Types of a ServiceCheck.
const (
	CheckHTTP   = "http"
	CheckTCP    = "tcp"
	CheckGRPC   = "grpc"
	CheckScript = "script"
)

// What a ServiceCheck means for the health of its allocation.
const (
	OnUpdateHealthy        = "require_healthy"
	OnUpdateIgnoreWarnings = "ignore_warnings" // a warning is as good as passing
	OnUpdateIgnore         = "ignore"
)

// ServiceCheck asks again and again whether a service works.
type ServiceCheck struct {
	Name          string
	Type          string              // CheckHTTP, CheckTCP, CheckGRPC or CheckScript
	Path          string              `json:",omitempty"` // http: and the query
	Method        string              `json:",omitempty"` // http: "" is GET
	Body          string              `json:",omitempty"` // http
	Header        map[string][]string `json:",omitempty"` // http
	Protocol      string              `json:",omitempty"` // http: "" is http
	PortLabel     string              `json:",omitempty"` // "" is the service's
	AddressMode   string              `json:",omitempty"`
	Command       string              `json:",omitempty"` // script: exits with 0 for passing, 1 for a warning
	Args          []string            `json:",omitempty"`
	TaskName      string              `json:",omitempty"` // in which a script runs, and which is restarted
	GRPCService   string              `json:",omitempty"` // grpc: "" is the server as a whole
	GRPCUseTLS    bool                `json:",omitempty"`
	TLSServerName string              `json:",omitempty"`
	TLSSkipVerify bool                `json:",omitempty"`

	Interval      time.Duration
	Timeout       time.Duration
	InitialStatus string `json:",omitempty"` // until there is a result; "" is CheckPending
	OnUpdate      string `json:",omitempty"`
	Notes         string `json:",omitempty"`

	// results in a row that it takes to change the status; 0 and 1 are the same
	SuccessBeforePassing   int `json:",omitempty"`
	FailuresBeforeCritical int `json:",omitempty"`
	FailuresBeforeWarning  int `json:",omitempty"` // 0: there is no warning on the way to critical

	CheckRestart *CheckRestart `json:",omitempty"`
}

// CheckRestart restarts a task whose check goes on failing. It counts as a failure of the task.
type CheckRestart struct {
	Limit          int           // bad results in a row; 0 means never
	Grace          time.Duration // after a start, in which no result is bad
	IgnoreWarnings bool          `json:",omitempty"`
}

// Statuses of a check.
const (
	CheckPending  = "pending" // there is no result yet
	CheckPassing  = "passing"
	CheckWarning  = "warning"
	CheckCritical = "critical"
)

// CheckState is how one check stands, by its node's word. It is reported when the status changes, not with every
// result.
type CheckState struct {
	Name   string
	Status string // CheckPending, CheckPassing, CheckWarning or CheckCritical
	Output string `json:",omitempty"` // of the result that led to it, unless it is passing
	Since  int64  `json:",omitempty"` // the node's wall clock, nanoseconds; shown, never compared
	// ID is GroupCheck.ID, from level 4 on. Without it, a check is identified by its position.
	ID string `json:",omitempty"`
	// Restarting is set if the check passed before a voluntary restart and has not passed since. From level 4 on.
	Restarting bool `json:",omitempty"`
}

// MaxCheckOutput bounds CheckState.Output in bytes.
const MaxCheckOutput = 512

// boundChecks copies what a node says of the checks of a task within its bounds.
func boundChecks(in []CheckState) []CheckState {
	out := slices.Clone(in[:min(len(in), maxServices*maxChecks)])
	for i := range out {
		c := &out[i]
		c.Name = truncate(c.Name, maxNameBytes)
		c.Status = truncate(c.Status, maxNameBytes)
		c.Output = PlainText(c.Output, MaxCheckOutput)
		c.ID = truncate(c.ID, maxNameBytes)
	}
	return out
}

// withoutChecks are the same task states without how their checks stand: a copy, unless there are none.
func withoutChecks(tasks map[string]TaskState) map[string]TaskState {
	out := maps.Clone(tasks)
	for name, ts := range out {
		ts.Checks = nil
		out[name] = ts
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

const (
	maxServices    = 20 // of a group or a task
	maxChecks      = 20 // of a service
	maxServiceName = 63
	maxTags        = 100
	minCheck       = time.Second
	maxThreshold   = 1000
)

// AllServices are the services of a group and of its tasks, each with the task that is behind it: "" where a service of
// the group does not say.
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

// services checks those of a group, or of one of its tasks.
func (v validation) services(services []Service, g *TaskGroup) {
	v.atMost("service", len(services), maxServices)
	for i := range services[:min(len(services), maxServices)] {
		s, at := &services[i], fmt.Sprintf("service[%d]", i)
		v.serviceName(at+".name", s.Name)
		v.oneOf(at+".provider", s.Provider, "nomad", "consul")
		v.oneOf(at+".address_mode", s.AddressMode, "", "auto", "host", "driver", "alloc", "alloc_ipv6")
		v.oneOf(at+".on_update", s.OnUpdate, "", OnUpdateHealthy, OnUpdateIgnoreWarnings, OnUpdateIgnore)
		v.servicePort(at+".port", s.PortLabel, g)
		v.taskOf(at+".task", s.TaskName, g)
		v.between(at+".listen", s.Listen, 0, 1<<16-1, "")
		if w := s.Weights; w != nil {
			v.between(at+".weights.passing", w.Passing, 1, MaxWeight, "")
			v.between(at+".weights.warning", w.Warning, 1, MaxWeight, "")
		}
		if s.Ingress != nil {
			v.ingress(at+".ingress", s.Ingress)
			v.open(at+".ingress", g)
		}
		v.atMost(at+".tags", len(s.Tags)+len(s.CanaryTags), maxTags)
		v.pairs(at+".meta", s.Meta, maxMetaBytes)
		v.pairs(at+".canary_meta", s.CanaryMeta, maxMetaBytes)
		v.connect(at, s, g)
		v.aliases(at+".aliases", s.Aliases)
		v.atMost(at+".check", len(s.Checks), maxChecks)
		for k := range s.Checks[:min(len(s.Checks), maxChecks)] {
			v.check(fmt.Sprintf("%s.check[%d]", at, k), &s.Checks[k], s, g)
		}
	}
}

// serviceName accepts what is a label of a DNS name: that is how others will ask for it.
func (v validation) serviceName(field, name string) {
	if strings.Contains(name, "${") {
		return // known on the node only
	}
	alnum := func(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' }
	ok := name != "" && alnum(name[0]) && alnum(name[len(name)-1])
	for i := range len(name) {
		ok = ok && (alnum(name[i]) || name[i] == '-')
	}
	if !ok || len(name) > maxServiceName {
		v.refuse(field, "%q is not a name for DNS: up to %d letters, digits and hyphens, not at its ends",
			truncate(name, maxNameBytes), maxServiceName)
	}
}

// otherService accepts the name of a service that others offer.
func (v validation) otherService(field, name string) {
	if strings.Contains(name, "${") {
		v.refuse(field, "%q must be known while the file is read", truncate(name, maxNameBytes))
	} else {
		v.serviceName(field, name)
	}
}

func (v validation) oneOf(field, word string, words ...string) {
	if !slices.Contains(words, word) {
		v.refuse(field, "may not be %q; it may be %s", truncate(word, maxNameBytes),
			strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), ", "))
	}
}

// servicePort accepts a label that the group has, and a number.
func (v validation) servicePort(field, port string, g *TaskGroup) {
	if n, err := strconv.Atoi(port); port == "" || strings.Contains(port, "${") || err == nil && n > 0 && n < 1<<16 {
		return
	}
	var labels []string
	for _, n := range g.Networks {
		for _, p := range slices.Concat(n.ReservedPorts, n.DynamicPorts) {
			labels = append(labels, p.Label)
		}
	}
	switch {
	case slices.Contains(labels, port):
	case len(labels) == 0:
		v.refuse(field, "the group has no port %q; add network { port %q {} } to it", truncate(port, maxNameBytes),
			truncate(port, maxNameBytes))
	default:
		v.refuse(field, "the group has no port %q, it has %s", truncate(port, maxNameBytes), strings.Join(labels, ", "))
	}
}

func (v validation) taskOf(field, task string, g *TaskGroup) {
	if task != "" && g.Task(task) == nil {
		v.refuse(field, "the group has no task %q", truncate(task, maxNameBytes))
	}
}

func (v validation) check(at string, c *ServiceCheck, s *Service, g *TaskGroup) {
	if err := checkText(c.Name); err != nil || c.Name == "" {
		v.refuse(at+".name", "must be a text of up to %d bytes", maxNameBytes)
	}
	v.oneOf(at+".type", c.Type, CheckHTTP, CheckTCP, CheckGRPC, CheckScript)
	v.oneOf(at+".protocol", c.Protocol, "", "http", "https")
	v.oneOf(at+".initial_status", c.InitialStatus, "", CheckPending, CheckPassing, CheckWarning, CheckCritical)
	v.oneOf(at+".on_update", c.OnUpdate, "", OnUpdateHealthy, OnUpdateIgnoreWarnings, OnUpdateIgnore)
	if c.Interval < minCheck {
		v.refuse(at+".interval", "must be at least %s, is %s", minCheck, c.Interval)
	}
	if c.Timeout < minCheck {
		v.refuse(at+".timeout", "must be at least %s, is %s", minCheck, c.Timeout)
	}
	v.between(at+".success_before_passing", c.SuccessBeforePassing, 0, maxThreshold, "")
	v.between(at+".failures_before_critical", c.FailuresBeforeCritical, 0, maxThreshold, "")
	v.between(at+".failures_before_warning", c.FailuresBeforeWarning, 0, maxThreshold, "")
	if r := c.CheckRestart; r != nil {
		v.between(at+".check_restart.limit", r.Limit, 0, maxThreshold, "")
		if r.Grace < 0 {
			v.refuse(at+".check_restart.grace", "must not be negative, is %s", r.Grace)
		}
	}
	v.taskOf(at+".task", c.TaskName, g)
	if c.Type == CheckScript {
		v.script(at, c, s, g)
		return
	}
	v.servicePort(at+".port", c.PortLabel, g)
	if cmp.Or(c.PortLabel, s.PortLabel) == "" {
		v.refuse(at, "a check of type %s needs a port, its own or the service's", c.Type)
	}
	if c.Type == CheckHTTP && c.Path == "" {
		v.refuse(at+".path", `a check of type http needs a path, such as "/"`)
	}
}

// script checks what only a script has.
func (v validation) script(at string, c *ServiceCheck, s *Service, g *TaskGroup) {
	if c.Command == "" {
		v.refuse(at+".command", "a check of type script needs a command")
	}
	if v.task == "" && cmp.Or(c.TaskName, s.TaskName) == "" && len(g.Tasks) > 1 {
		v.refuse(at+".task", "name the task in which the script runs: the group has several")
	}
}
