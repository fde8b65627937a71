package api

import "github.com/drover-io/drover/state"

// Plan describes an apply in the user's terms. A dry run has the plan that the apply would have.
type Plan struct {
	Services []PlannedService `json:",omitempty"`
	Volumes  []PlannedVolume  `json:",omitempty"`
	Secrets  []PlannedSecret  `json:",omitempty"`
	// Prerequisites lists what the cluster lacks for the jobs once their secrets are stored.
	Prerequisites []state.Prerequisite `json:",omitempty"`
	// OpenProjects lists the Compose projects from an earlier release whose networks still block nothing afterwards.
	OpenProjects []state.JobKey `json:",omitempty"`
}

// PlanAction is what an apply does to a part of an application.
type PlanAction string

// Values of PlanAction.
const (
	PlanCreate PlanAction = "create"
	PlanUpdate PlanAction = "update"
	PlanKeep   PlanAction = "keep"
	PlanRemove PlanAction = "remove" // a service stops, and a volume is no longer mounted
)

// PlannedService is a task of an applied or pruned job.
type PlannedService struct {
	Namespace, Job, Name string
	Action               PlanAction

	Image         string `json:",omitempty"`
	PreviousImage string `json:",omitempty"` // set if it differs
	NewerImage    string `json:",omitempty"` // what its tag stands for now, if it keeps an older build

	URLs     []string `json:",omitempty"`
	Downtime bool     `json:",omitempty"` // it stops before its new version starts
}

// PlannedVolume is a volume that an applied job mounts, or has mounted.
type PlannedVolume struct {
	Namespace, Name string
	Action          PlanAction
	NodeID          string `json:",omitempty"` // in a dry run, where a new one would be; "" if it fits nowhere
	Unfilled        bool   `json:",omitempty"` // it exists, and waits for its files or is being deleted
}

// PlannedSecret is a set of secrets that is stored together. It has only their names.
type PlannedSecret struct {
	Namespace string
	Action    PlanAction

	Path     string   `json:",omitempty"` // the variable of a Kubernetes Secret
	Services []string `json:",omitempty"` // the services of a Compose project that get it
	File     string   `json:",omitempty"` // the name of the file, if they mount it
	EnvFile  bool     `json:",omitempty"` // it has the values of their env files

	Added   []string `json:",omitempty"`
	Changed []string `json:",omitempty"`
	Removed []string `json:",omitempty"`
	Kept    []string `json:",omitempty"` // items whose stored values stay, although the request differs

	Uncompared bool     `json:",omitempty"` // the variable is kept, because the token may not compare it
	Warnings   []string `json:",omitempty"`
}
