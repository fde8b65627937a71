package apiserver

import (
	"bytes"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/state"
)

// This file enforces api.CapReadPasswords. Package conceal knows what it covers.

// mayHide reports whether the response can contain values that the caller must not see.
func (c *call) mayHide() bool {
	isOwnInput := c.rt.Capability == api.CapParseJob
	if c.s.b.State == nil || c.grant.Rights == nil || c.grant.ReadsAllPasswords() || isOwnInput {
		return false
	}
	return c.grant.node == "" || !c.isOwnNode(c.s.b.State.Snapshot())
}

// reader returns the caller as a reader of a snapshot's jobs.
func (c *call) reader(snap *state.Snapshot) conceal.Reader {
	r := conceal.Reader{Snapshot: snap, Allowed: func(string) bool { return true }}
	switch {
	case !c.mayHide():
	case c.readsServices():
		r.Allowed = c.grant.ReadsTags
	default:
		r.Allowed = c.grant.ReadsPasswords
	}
	return r
}

// shown returns a response, or a part of one, without the values that the caller must not see.
func shown[T any](c *call, v T) T {
	if !c.mayHide() {
		return v
	}

	out, _ := c.reader(c.s.b.State.Snapshot()).Value(v).(T) // fails only for a nil interface
	return out
}

// sharesResponses reports whether the caller gets the same responses as all others with the same mayHide, so that they
// can be cached.
func (c *call) sharesResponses() bool {
	return !c.mayHide() || (c.grant.workload == nil && c.grant.ReadsNoPasswords())
}

// compareVersions returns the difference between two versions of a job as a reader may see it, and those versions.
func compareVersions(r conceal.Reader, before, after jobchange.Version) (
	diff []state.DiffLine, was, is jobchange.Version,
) {
	if !r.Hides(before.Job) && !r.Hides(after.Job) {
		return state.DiffJobs(before.Job, after.Job), before, after
	}

	diff = conceal.Diff(before.Job, after.Job)
	before.Job, after.Job = conceal.Job(before.Job), conceal.Job(after.Job)
	return diff, before, after
}

// refuseHidden returns an error for a request that would submit a job as it was shown without api.CapReadPasswords.
func (c *call) refuseHidden() error {
	if c.rt.Capability != api.CapSubmitJob || !bytes.Contains(c.body, []byte(api.Hidden)) {
		return nil
	}
	return api.NewError(api.CodeInvalid, "read the job again with the token that submits it, or apply its Compose file",
		"the job is incomplete: it has %q in place of values, because it was read without %s", api.Hidden,
		api.CapReadPasswords)
}
