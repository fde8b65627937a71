package apiserver

import (
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/state"
)

// checkKeepsData refuses a command that stores a version of a job which would damage or lose data.
func checkKeepsData(snap *state.Snapshot, cmd state.Command) error {
	var change apply.Change
	switch cmd := cmd.(type) {
	case state.RegisterJob:
		change.Scales = cmd.Scales
	case state.ApplyJobs:
		change.Stops = cmd.Stops
	case state.RevertStack:
	default:
		return nil
	}

	for _, a := range storedJobs(snap, cmd) {
		change.Job = a.Job
		if err := apply.CheckKeepsData(snap, change); err != nil {
			return err
		}
	}
	return nil
}
