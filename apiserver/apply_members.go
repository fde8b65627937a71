package apiserver

import (
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// checkScope refuses a command that reaches beyond the caller's namespaces, its Git source or its stack.
func (c *call) checkScope(snap *state.Snapshot, cmd state.ApplyJobs) error {
	_, otherSource := c.sourceApply(cmd)
	return errs.First(c.checkTouchedNamespaces(cmd), otherSource, apply.CheckStops(snap, cmd.Stack, cmd.Stops))
}

// completeSet checks the parsed jobs of a command together, and adds the Secrets and the platforms of the images.
func (c *call) completeSet(snap *state.Snapshot, req *applyEnvelope, cmd *state.ApplyJobs, notes []jobNotes) error {
	if err := req.checkMembers(snap, *cmd, notes); err != nil {
		return err
	}
	if err := c.bindSecrets(snap, req); err != nil {
		return err
	}

	cmd.Variables = append(cmd.Variables, req.secrets.writes...)
	return c.describeApplied(req, jobsOf(*cmd), notes) // the images may need a pull secret
}

// checkMembers compares the jobs of a request with its stack. It adds the warnings to the notes of the first job.
func (req *applyEnvelope) checkMembers(snap *state.Snapshot, cmd state.ApplyJobs, notes []jobNotes) error {
	m := apply.Members{Namespace: cmd.Namespace, Stack: cmd.Stack, Jobs: jobsOf(cmd), Stops: cmd.Stops, Git: req.Git}
	for i, a := range cmd.Jobs {
		if req.Jobs[i].Project != nil || (a.Release != nil && a.Release.Origin == state.FromCompose) {
			m.Projects = append(m.Projects, a.Job)
		}
	}

	warnings, err := m.Check(snap)
	if len(notes) > 0 {
		notes[0].warnings = append(notes[0].warnings, warnings...)
	}
	return err
}
