package apiserver

import (
	"context"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// asksToFailFast reports whether a write has ?fail_fast, and returns an error if the cluster could not store that.
func (c *call) asksToFailFast() (bool, error) {
	if !c.rt.Write || !slices.Contains(c.rt.Query, "fail_fast") {
		return false, nil
	}

	p := parser{values: c.query}
	if !p.flag("fail_fast") {
		return false, p.err
	}
	return true, requireLevel(c.s.b.State.Snapshot(), feature.FailFastRequests)
}

// failFast makes the deployments that a write has started or continued fail fast, even if its client has left.
func (c *call) failFast(response any) error {
	var jobs []api.JobRegisterResponse
	switch out := response.(type) {
	case *api.JobRegisterResponse:
		jobs = append(jobs, *out)
	case *api.ApplyResponse:
		jobs = out.Jobs
	case *api.DataRevertResponse:
		if out.Applied != nil {
			jobs = out.Applied.Jobs
		}
	case *api.WriteResponse: // of a promotion
		if d, err := c.deployment(c.s.b.State.Snapshot()); err == nil {
			jobs = []api.JobRegisterResponse{{Namespace: d.Job.Namespace, ID: d.Job.ID, Version: d.Job.Version}}
		}
	}

	for _, j := range jobs {
		cmd := state.RequestFailFast{Namespace: j.Namespace, JobID: j.ID, Version: j.Version, Time: c.s.b.Now()}
		if err := c.s.proposeOwn(context.WithoutCancel(c.ctx), cmd); err != nil {
			return err
		}
	}
	return nil
}
