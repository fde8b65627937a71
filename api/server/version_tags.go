package server

import (
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func versionTagHandlers() handlers {
	return handlers{
		"job.tag":   take(tagVersion),
		"job.untag": answer(untagVersion),
	}
}

func tagVersion(c *call, req *api.TagRequest) (*api.WriteResponse, error) {
	tag := c.query.Get("tag")
	if problem := state.CheckVersionTag(tag); problem != "" {
		return nil, api.NewError(api.CodeInvalid, "choose a name such as stable", "%s", problem)
	}
	j, err := c.job(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	cmd := state.TagVersion{
		RequestID: c.requestID, Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version, Name: tag,
		Description: req.Description, Time: c.s.b.Now(),
	}
	if req.Version != nil && (*req.Version != 0 || !req.Latest) {
		cmd.JobVersion = *req.Version
	}
	return c.written(cmd)
}

func untagVersion(c *call) (*api.WriteResponse, error) {
	return c.written(state.UntagVersion{
		RequestID: c.requestID, Namespace: c.opts.namespace, JobID: c.id(), Name: c.query.Get("tag"), Time: c.s.b.Now(),
	})
}

// comparedWith is the version that ?diff_version or ?diff_tag names, nil for the one before each.
func (c *call) comparedWith(versions []*state.Job) (*state.Job, error) {
	tag := c.query.Get("diff_tag")
	number := c.query.Get("diff_version")
	if tag == "" && number == "" {
		return nil, nil
	}
	n, err := strconv.ParseUint(number, 10, 64)
	if number != "" && err != nil {
		return nil, api.NewError(api.CodeInvalid, "use diff_tag for a tag", "diff_version is no number: %q", number)
	}
	for _, v := range versions {
		if number != "" && v.Version == n || tag != "" && v.VersionTag != nil && v.VersionTag.Name == tag {
			return v, nil
		}
	}
	return nil, api.NewError(api.CodeNotFound, "list the stored ones with `drover job history "+c.id()+"`",
		"job %s has no version %s", c.id(), tag+number)
}
