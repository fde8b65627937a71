package server

import (
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// storedIndex matches a job in JSON that was read from the cluster.
var storedIndex = regexp.MustCompile(`"CreateIndex":\s*[1-9]`)

// newSettings are the settings of a group that clients below level 7 do not know.
var newSettings = []struct {
	name  string
	isSet func(*state.TaskGroup) bool
}{
	{"ingress middlewares or redirects", hasIngressOptions},
	{"a schedule", func(g *state.TaskGroup) bool { return g.Schedule != nil }},
	{"update.snapshot", func(g *state.TaskGroup) bool { return len(g.Update.SnapshotVolumes()) > 0 }},
	{"update.newer_images", func(g *state.TaskGroup) bool { return g.Update.NewerImages != "" }},
	{"update.fall_back_together", func(g *state.TaskGroup) bool { return g.Update.FallBackTogether }},
}

// checkKeepsNewSettings refuses a copy of a stored job that has lost all its newSettings. Clients below level 7 drop
// them while reading the job, so their `deploy` or `job inspect` would remove the site's password, or migrate data
// without a snapshot. They cannot edit such a job's HCL file either, and so send none.
func checkKeepsNewSettings(snap *state.Snapshot, job *state.Job, req *registerEnvelope) error {
	stored := snap.Job(job.Namespace, job.ID)
	if stored == nil || stored.Purge {
		return nil
	}
	lost := newSettingsOf(stored)
	if len(lost) == 0 || len(newSettingsOf(job)) > 0 {
		return nil
	}

	isCopy := req.EnforceIndex || storedIndex.Match(req.Job)
	if file := req.Submission; file != nil {
		isCopy = file.Format == state.FormatJSON && storedIndex.MatchString(file.Source)
	}
	if !isCopy {
		return nil
	}
	return api.NewError(api.CodeInvalid,
		"upgrade the drover CLI; to remove them on purpose, submit a job file in HCL, or in JSON without CreateIndex",
		"job %q has settings that this request would remove: %s", job.ID, strings.Join(lost, ", "))
}

// newSettingsOf returns the names of the newSettings that a job has.
func newSettingsOf(j *state.Job) (names []string) {
	for _, s := range newSettings {
		if slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return s.isSet(&g) }) {
			names = append(names, s.name)
		}
	}
	return names
}

func hasIngressOptions(g *state.TaskGroup) bool {
	for _, s := range g.AllServices() {
		if in := s.Ingress; in != nil && len(in.Middlewares)+len(in.RedirectFrom) > 0 {
			return true
		}
	}
	return false
}
