package state

import "time"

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
}

// PreStop is what a task does before it receives its kill signal. It counts toward KillTimeout. From level 5 on.
type PreStop struct {
	Command string        `json:",omitempty"`
	Args    []string      `json:",omitempty"`
	Sleep   time.Duration `json:",omitempty"` // instead of Command
}
