package server

import (
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func versionTagHandlers() handlers {
	return handlers{
		"job.tag":   withBody(tagVersion),
		"job.untag": respond(untagVersion),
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
	return c.commit(cmd)
}

func untagVersion(c *call) (*api.WriteResponse, error) {
	return c.commit(state.UntagVersion{
		RequestID: c.requestID, Namespace: c.opts.namespace, JobID: c.id(), Name: c.query.Get("tag"), Time: c.s.b.Now(),
	})
}

// diffBase returns the version selected by ?diff_version or ?diff_tag, or nil to compare each version with its
// predecessor.
func (c *call) diffBase(versions []*state.Job) (*state.Job, error) {
	tag := c.query.Get("diff_tag")
	number := c.query.Get("diff_version")
	if tag == "" && number == "" {
		return nil, nil
	}
	n, err := strconv.ParseUint(number, 10, 64)
	if number != "" && err != nil {
		return nil, api.NewError(api.CodeInvalid, "use diff_tag for a tag", "diff_version %q is not a number", number)
	}
	for _, v := range versions {
		if number != "" && v.Version == n || tag != "" && v.VersionTag != nil && v.VersionTag.Name == tag {
			return v, nil
		}
	}
	return nil, api.NewError(api.CodeNotFound, "list the stored versions with `drover job history "+c.id()+"`",
		"job %s has no version %s", c.id(), tag+number)
}
