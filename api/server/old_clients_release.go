package server

import (
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/convert/buildinfo"
	"github.com/drover-io/drover/internal/health/verdict"
	"github.com/drover-io/drover/state"
)

// checkKeepsRelease refuses to replace a release with a Compose project that a client below level 7 has converted.
// Such a client ignores x-drover, so it would remove the routes and replicas, and skip the migration and snapshots.
func checkKeepsRelease(snap *state.Snapshot, job *state.Job, text *state.Submission) error {
	stored := snap.Job(job.Namespace, job.ID)
	if stored == nil || stored.Purge || text == nil || !verdict.UsesExtension(stored) {
		return nil
	}

	// `drover deploy` can give the settings of a release to a project that such a client has applied.
	source := snap.Submission(stored.Namespace, stored.ID, stored.Version)
	if source == nil || !strings.Contains(source.Source, buildinfo.RunningComment) {
		return nil
	}

	header, _, _ := strings.Cut(text.Source, "\n")
	if !strings.HasSuffix(header, "apply`.") || strings.Contains(text.Source, buildinfo.RunningComment) {
		return nil
	}
	return api.NewError(api.CodeInvalid, "upgrade the drover CLI", "job %q uses x-drover, which this CLI ignores",
		stored.ID)
}
