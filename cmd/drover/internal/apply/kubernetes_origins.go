package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// manifestSet returns what the cluster needs to check the manifests, or nil if there are none.
func (o *applyOptions) manifestSet() *api.ManifestSet {
	if o.converted == nil {
		return nil
	}
	return (*api.ManifestSet)(&o.converted.Manifests)
}

// manifestsOf is like manifestSet, but marks converted job files as complete, whatever wrote them.
func (o *applyOptions) manifestsOf(s *jobSet) *api.ManifestSet {
	isConversion := func(j api.ApplyJob) bool { return origin.IsConversion(j.Job, j.Submission, nil) }
	if o.converted == nil && slices.ContainsFunc(s.Jobs, isConversion) {
		return &api.ManifestSet{}
	}
	return o.manifestSet()
}

// checkWithoutWorkloads refuses an input without workloads if its other objects would change stored jobs.
func (o *applyOptions) checkWithoutWorkloads(ctx context.Context, c *api.Client) error {
	m := o.manifestSet()
	if m == nil || !slices.ContainsFunc(m.Objects, func(x state.OriginObject) bool { return x.Digest != "" }) {
		return nil
	}

	_, err := c.CheckApply(ctx, &api.ApplyRequest{Manifests: m})
	if errors.Is(err, api.ErrForbidden) { // the token may only write variables, and the notes list what is omitted
		return nil
	}
	return err
}
