package appview

import (
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// ReleaseList has the stored versions of a stack or job.
type ReleaseList struct {
	Releases []Release // the current one is first
	// Restoring is a volume of the restore that is in progress or has led to the current release.
	Restoring *ReleaseVolume `json:",omitempty"`
}

// ReleaseVolume identifies a pool volume.
type ReleaseVolume struct{ Namespace, Name string }

// Release is a version of a stack or job.
type Release struct {
	Version uint64
	// Drift is set if this is not a version, but what has happened to the jobs of a stack since Version.
	Drift  bool   `json:",omitempty"`
	Time   int64  `json:",omitempty"`
	By     string `json:",omitempty"` // as Job.SubmittedBy
	Reason string `json:",omitempty"` // why it was created, unless by a plain apply
	Tag    string `json:",omitempty"`
	Commit string `json:",omitempty"` // that the source has applied, or the images were built from

	Verdict      state.DeploymentVerdict // the worst of the jobs that it has changed; empty without deployments
	RolledBack   bool                    `json:",omitempty"` // automatically, after it had failed
	HasSnapshots bool                    `json:",omitempty"` // later versions have taken snapshots of its data
	Changes      []ReleaseChange         `json:",omitempty"` // from the previous release

	Live bool `json:",omitempty"` // it runs; an older one stays live until its successor has replaced it
	// Scalings has the versions of a stack's only job that have changed nothing but the counts of this release.
	Scalings []uint64 `json:",omitempty"`
}

// ReleaseChange is the change of one job.
type ReleaseChange struct {
	Job      string
	Starts   bool             `json:",omitempty"`
	Stops    bool             `json:",omitempty"`
	Settings []deploy.Change  `json:",omitempty"` // see jobchange.Brief
	Diff     []state.DiffLine `json:",omitempty"`
}

// RollbackPlan describes a revert without data.
type RollbackPlan struct {
	// Basis differs whenever the jobs are at other versions.
	Basis        string
	Version      uint64 // the current one
	HasSnapshots bool   `json:",omitempty"` // as in Release
	Changes      []ReleaseChange
	Steps        []string `json:",omitempty"` // how each group is replaced
	Warnings     []string `json:",omitempty"`
	NewerData    []string `json:",omitempty"` // groups whose older image may not read their data

	Unavailable []ReleaseProcess `json:",omitempty"` // see state.GroupPlan.Downtime
}

// ReleaseProcess identifies an ApplicationProcess.
type ReleaseProcess struct{ Job, Group string }
