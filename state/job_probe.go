package state

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Kinds of a Probe.
const (
	ProbeReadiness = "readiness" // gates all services of the group
	ProbeLiveness  = "liveness"  // restarts the task
	ProbeStartup   = "startup"   // holds back the others until it passes, and restarts the task if it does not
)

// Probe is a health check of a task that needs no service. It has no warning status. From level 5 on.
type Probe struct {
	Kind string `diff:",label"` // a Probe constant
	Type string // CheckHTTP, CheckTCP, CheckGRPC or CheckScript

	PortLabel   string              `json:",omitempty" diff:"port"` // the label of a port of the group, or a number
	Path        string              `json:",omitempty"`
	Protocol    string              `json:",omitempty"`
	Header      map[string][]string `json:",omitempty"`
	GRPCService string              `json:",omitempty" diff:"grpc_service"`
	Command     string              `json:",omitempty"`
	Args        []string            `json:",omitempty"`

	InitialDelay     time.Duration `json:",omitempty"`
	Interval         time.Duration
	Timeout          time.Duration
	SuccessThreshold int
	FailureThreshold int

	// From level 6 on.
	StartPeriod   time.Duration `json:",omitempty"` // failures do not count in this time, until the first success
	StartInterval time.Duration `json:",omitempty"` // replaces Interval for as long
	FromImage     bool          `json:",omitempty"` // run the command of the image's HEALTHCHECK
}

// PreStop is what a task does before it receives its kill signal. It counts toward KillTimeout. From level 5 on.
type PreStop struct {
	Command string        `json:",omitempty"`
	Args    []string      `json:",omitempty"`
	Sleep   time.Duration `json:",omitempty"` // instead of Command
}

const (
	maxProbeTime     = 30 * 24 * time.Hour
	maxProbeFailures = 1_000_000
)

// probeHeaderName matches a token of RFC 9110.
var probeHeaderName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")

// probeKinds returns the kinds in the order in which they explain why a task is not ready.
func probeKinds() []string { return []string{ProbeStartup, ProbeReadiness, ProbeLiveness} }

// probeChecks returns the probes of the group's tasks as checks.
func (g *TaskGroup) probeChecks() (out []GroupCheck) {
	for _, kind := range probeKinds() {
		for i := range g.Tasks {
			t := &g.Tasks[i]
			if k := slices.IndexFunc(t.Probes, func(p Probe) bool { return p.Kind == kind }); k >= 0 {
				out = append(out, t.Probes[k].check(t))
			}
		}
	}
	return out
}

// check returns the check that runs a probe of t. Its thresholds remain in the Probe.
func (p *Probe) check(t *Task) GroupCheck {
	def := &ServiceCheck{
		Name: p.Kind + " probe of " + t.Name, Type: p.Type, Interval: p.Interval, Timeout: p.Timeout,
		Path: p.Path, Protocol: p.Protocol, Header: p.Header, TLSSkipVerify: true,
		GRPCService: p.GRPCService, Command: p.Command, Args: p.Args,
		CheckRestart: &CheckRestart{Grace: t.StartupTime()}, // until then, a failure may be due to a slow start
	}
	if p.Kind == ProbeLiveness {
		def.OnUpdate = OnUpdateIgnore
	}

	c := GroupCheck{ServiceCheck: def, Probe: p, Port: p.PortLabel, Task: t.Name, Home: t.Name, position: -1}
	c.ID = c.hash()
	return c
}

// IsProbe reports whether the check is a probe of the given kind.
func (c *GroupCheck) IsProbe(kind string) bool { return c.Probe != nil && c.Probe.Kind == kind }

// StartupTime returns how long the task's probes allow it to take to become ready. It is 0 without probes.
func (t *Task) StartupTime() time.Duration {
	var startup, delay, confirmation time.Duration
	for i := range t.Probes {
		switch p := &t.Probes[i]; p.Kind {
		case ProbeStartup:
			startup = p.InitialDelay + p.StartPeriod + p.intervals(p.FailureThreshold)
		case ProbeReadiness:
			delay, confirmation = p.InitialDelay+p.StartPeriod, p.intervals(p.SuccessThreshold-1)
		}
	}
	return max(startup, delay) + confirmation
}

// intervals returns the length of n intervals, up to maxProbeTime.
func (p *Probe) intervals(n int) time.Duration {
	return p.Interval * min(time.Duration(n), maxProbeTime/max(p.Interval, 1))
}

// awaitedStartup describes the failing startup probe that an allocation's main tasks wait for, or returns "".
func (s *Snapshot) awaitedStartup(a *Alloc) string {
	g := s.groupOf(a)
	if g == nil {
		return ""
	}

	for _, c := range g.probeChecks() {
		if _, output := c.statusIn(a); c.IsProbe(ProbeStartup) && output != "" {
			reason, _ := c.notReady(a)
			return reason
		}
	}
	return ""
}

func (v validation) probes(t *Task, g *TaskGroup) {
	kinds := probeKinds()
	v.atMost("probe", len(t.Probes), len(kinds))

	seen := map[string]bool{}
	for _, p := range t.Probes[:min(len(t.Probes), len(kinds))] {
		at := "probe." + truncate(p.Kind, maxNameBytes)
		v.oneOf(at, p.Kind, kinds...)
		switch {
		case seen[p.Kind]:
			v.errorf(at, "is defined more than once")
		case t.OneShot():
			v.errorf(at, "a task that runs once cannot have probes; set sidecar = true, or remove the probe")
		case p.Type != CheckScript && g.networkModeOf(t) == NetworkNone:
			v.errorf(at+".type", "the task has no network; use a script probe")
		}
		seen[p.Kind] = true

		v.probeTarget(at, &p, g)
		v.probeTimes(at, &p)
	}
}

func (v validation) probeTarget(at string, p *Probe, g *TaskGroup) {
	v.oneOf(at+".type", p.Type, CheckHTTP, CheckTCP, CheckGRPC, CheckScript)
	only := func(field string, set bool, types ...string) {
		if set && !slices.Contains(types, p.Type) {
			v.errorf(at+"."+field, "applies only to probes of type %s; remove it", strings.Join(types, ", "))
		}
	}
	only("port", p.PortLabel != "", CheckHTTP, CheckTCP, CheckGRPC)
	only("path", p.Path != "", CheckHTTP)
	only("protocol", p.Protocol != "", CheckHTTP)
	only("header", len(p.Header) > 0, CheckHTTP)
	only("grpc_service", p.GRPCService != "", CheckGRPC)
	only("command", p.Command != "", CheckScript)
	only("args", len(p.Args) > 0, CheckScript)
	only("from_image", p.FromImage, CheckScript)

	if p.FromImage {
		if p.Command != "" || len(p.Args) > 0 {
			v.errorf(at+".from_image", "cannot be combined with command or args; remove one of them")
		}
		return
	}
	if p.Type == CheckScript {
		v.commandLine(at, p.Command, p.Args)
		return
	}

	if p.PortLabel == "" {
		v.errorf(at+".port", "is required; set it to a number or to the label of a port")
	}
	v.servicePort(at+".port", p.PortLabel, g)
	v.oneOf(at+".protocol", p.Protocol, "", "http", "https")
	for _, name := range sortedKeys(p.Header) {
		validName := probeHeaderName.MatchString(name) || isInterpolated(name)
		if !validName || strings.ContainsAny(strings.Join(p.Header[name], ""), "\r\n\x00") {
			v.errorf(at+".header", "the name or a value of %q has characters that HTTP does not allow",
				truncate(name, maxNameBytes))
		}
	}
}

func (v validation) probeTimes(at string, p *Probe) {
	duration := func(field string, d, least time.Duration) {
		if d < least || d > maxProbeTime {
			v.errorf(at+"."+field, "must be between %s and %s, got %s", least, maxProbeTime, d)
		}
	}
	duration("initial_delay", p.InitialDelay, 0)
	duration("interval", p.Interval, minCheck)
	duration("timeout", p.Timeout, minCheck)
	duration("start_period", p.StartPeriod, 0)
	if p.StartInterval != 0 {
		duration("start_interval", p.StartInterval, minCheck)
	}

	v.between(at+".failure_threshold", p.FailureThreshold, 1, maxProbeFailures, "")
	v.between(at+".success_threshold", p.SuccessThreshold, 1, maxThreshold, "")
	if p.Kind != ProbeReadiness && p.SuccessThreshold > 1 {
		v.errorf(at+".success_threshold", "must be 1 except in a readiness probe, got %d", p.SuccessThreshold)
	}
}

func (v validation) preStop(t *Task) {
	switch p := t.PreStop; {
	case p == nil:
	case p.Sleep == 0 && p.Command == "":
		v.errorf("pre_stop", "requires a command, or a sleep of more than 0s")
	case p.Sleep == 0:
		v.commandLine("pre_stop", p.Command, p.Args)
	case p.Command != "" || len(p.Args) > 0:
		v.errorf("pre_stop.sleep", "cannot be combined with command or args; remove one of them")
	case p.Sleep < 0 || p.Sleep > t.KillTimeout:
		v.errorf("pre_stop.sleep", "must be between 0s and the task's kill_timeout of %s, got %s", t.KillTimeout,
			p.Sleep)
	}
}

// commandLine checks the command and args of a block.
func (v validation) commandLine(at, command string, args []string) {
	if command == "" {
		v.errorf(at+".command", "is required; set it to the program to run")
	}
	if strings.Contains(command+strings.Join(args, ""), "\x00") {
		v.errorf(at, "command and args must not contain a NUL byte")
	}
}
