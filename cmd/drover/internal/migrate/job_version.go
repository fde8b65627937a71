package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// nomadVersion is one version of a job in Nomad.
type nomadVersion struct {
	Version        uint64
	Stable, Stop   bool
	Type, NodePool string
	SubmitTime     int64
	TaskGroups     []nomadGroup

	raw  []byte
	spec string // equal for versions that differ only by scaling, stopping or reverting
}

type nomadGroup struct {
	Name   string
	Count  int
	Update struct{ MaxParallel int }
}

// UnmarshalJSON decodes a job and keeps its text.
func (v *nomadVersion) UnmarshalJSON(raw []byte) error {
	type fields nomadVersion
	var job jsonObject
	if err := errs.First(json.Unmarshal(raw, (*fields)(v)), json.Unmarshal(raw, &job)); err != nil {
		return err
	}

	for _, key := range []string{"Version", "VersionTag", "Stable", "Stop", "Status", "StatusDescription", "SubmitTime",
		"NomadTokenID", "CreateIndex", "ModifyIndex", "JobModifyIndex"} {
		delete(job, key)
	}
	for _, group := range objectsIn(job, "TaskGroups") {
		delete(group, "Count")
		delete(group, "Scaling") // stopping a job disables it
	}

	spec, err := json.Marshal(job)
	v.raw, v.spec = slices.Clone(raw), string(spec)
	return err
}

// nomadDeployment is the rollout of one version.
type nomadDeployment struct {
	JobVersion, CreateIndex uint64
	Status                  string
	TaskGroups              map[string]struct {
		DesiredCanaries int
		Promoted        bool
	}
}

// Final values of nomadDeployment.Status.
const (
	deploymentSuccessful = "successful"
	deploymentFailed     = "failed"
	deploymentCancelled  = "cancelled"
)

func (d nomadDeployment) active() bool {
	return !slices.Contains([]string{"", deploymentSuccessful, deploymentFailed, deploymentCancelled}, d.Status)
}

func (d nomadDeployment) awaitsPromotion() bool {
	for _, g := range d.TaskGroups {
		if g.DesiredCanaries > 0 && !g.Promoted {
			return d.active()
		}
	}
	return false
}

// nomadAlloc is an entry in the list of a job's allocations.
type nomadAlloc struct {
	Name, TaskGroup             string
	NodeID, NodeName            string
	DesiredStatus, ClientStatus string
	JobVersion, CreateIndex     uint64
	DeploymentStatus            struct {
		Healthy *bool
		Canary  bool // until it is promoted
	}
}

// runs reports whether an allocation is running and is meant to. That of a disconnected client is assumed to be.
func (a nomadAlloc) runs() bool {
	return a.DesiredStatus == "run" && (a.ClientStatus == "running" || a.ClientStatus == "unknown")
}

// history is the running state of a job in Nomad.
type history struct {
	versions    []nomadVersion // newest first; never empty
	deployments []nomadDeployment
	allocs      []nomadAlloc
}

// readHistory reads the state of a job whose newest version is given.
func (m *migration) readHistory(ctx context.Context, j *nomadJob, newest nomadVersion) (h history, err error) {
	read := func(what string, out any) {
		if err != nil {
			return
		}
		failure := m.nomad.read(ctx, j.path()+"/"+what, j.Namespace, out)
		if failure != nil && !hasStatus(failure, http.StatusNotFound) {
			err = fmt.Errorf("read the list of its %s, to find the version that serves: %w", what, failure)
		}
	}

	var stored struct{ Versions []nomadVersion }
	if newest.Version > 0 {
		read("versions", &stored)
	}
	read("deployments", &h.deployments)
	read("allocations", &h.allocs)

	older := slices.DeleteFunc(stored.Versions, func(v nomadVersion) bool { return v.Version >= newest.Version })
	slices.SortFunc(older, func(a, b nomadVersion) int { return cmp.Compare(b.Version, a.Version) })
	h.versions = append([]nomadVersion{newest}, older...)
	return h, err
}

// deployment returns the latest deployment of any of the versions. Its status is "" if there is none.
func (h history) deployment(versions ...nomadVersion) (latest nomadDeployment) {
	for _, d := range h.deployments {
		deploys := func(v nomadVersion) bool { return v.Version == d.JobVersion }
		if d.CreateIndex >= latest.CreateIndex && slices.ContainsFunc(versions, deploys) {
			latest = d
		}
	}
	return latest
}

// stable returns the newest version that was deployed successfully, or nil. A deployment takes precedence over the
// version's flag, which Nomad can copy from the version that it scales or reverts to.
func (h history) stable() *nomadVersion {
	for i, v := range h.versions {
		if d := h.deployment(v); d.Status == deploymentSuccessful || d.Status == "" && v.Stable {
			return &h.versions[i]
		}
	}
	return nil
}

// current returns the newest versions, up to the last change of the specification.
func (h history) current() []nomadVersion {
	end := slices.IndexFunc(h.versions, func(v nomadVersion) bool { return v.spec != h.versions[0].spec })
	if end < 0 {
		return h.versions
	}
	return h.versions[:end]
}

// latestLike returns the newest version with a specification, preferably from before the job was stopped.
func (h history) latestLike(spec string) *nomadVersion {
	for _, stopped := range []bool{false, true} {
		for i, v := range h.versions {
			if v.spec == spec && v.Stop == stopped {
				return &h.versions[i]
			}
		}
	}
	return nil
}

// running returns the groups that run each specification, apart from canaries, and those of them that are healthy. The
// specification of a version that Nomad no longer stores is "".
func (h history) running() (all, healthy map[string][]string) {
	all, healthy = map[string][]string{}, map[string][]string{}
	for _, a := range h.allocs {
		if !a.runs() || a.DeploymentStatus.Canary {
			continue
		}

		v := nomadVersion{Version: a.JobVersion}
		if i := slices.IndexFunc(h.versions, func(v nomadVersion) bool { return v.Version == a.JobVersion }); i >= 0 {
			v = h.versions[i]
		}
		all[v.spec] = append(all[v.spec], a.TaskGroup)

		status := h.deployment(v).Status
		passed := status == "" || status == deploymentSuccessful
		if verdict := a.DeploymentStatus.Healthy; verdict != nil {
			passed = *verdict
		}
		if passed {
			healthy[v.spec] = append(healthy[v.spec], a.TaskGroup)
		}
	}
	return all, healthy
}

// choose returns the version to import, and a note unless that is simply the newest. It returns an error if no single
// version serves.
func (h history) choose() (v *nomadVersion, note string, err error) {
	newest, stable := h.latestLike(h.versions[0].spec), h.stable()
	if state.RunsToEnd(newest.Type) || stable != nil && stable.spec == newest.spec {
		return newest, "", nil
	}

	d := h.deployment(h.current()...)
	situation := h.describe(newest, d)
	switch v = cmp.Or(h.servesAlone(), h.fallback(newest, stable, d)); {
	case v == nil:
		return nil, "", fmt.Errorf("no single healthy version serves in Nomad: %s\nComplete the update there or undo "+
			"it with `nomad job revert`, and repeat the command; or deploy a job file with `drover job run`", situation)
	case v.spec != newest.spec:
		return v, fmt.Sprintf("version %d is imported instead of the newest: %s", v.Version, situation), nil
	case d.Status != "":
		return v, "its newest version is imported, but is not stable in Nomad: " + situation, nil
	}
	return v, "", nil
}

// servesAlone returns the version of all healthy allocations if it has one in every group, and otherwise nil.
func (h history) servesAlone() *nomadVersion {
	_, healthy := h.running()
	for spec, groups := range healthy {
		unserved := func(g nomadGroup) bool { return g.Count > 0 && !slices.Contains(groups, g.Name) }
		if v := h.latestLike(spec); len(healthy) == 1 && v != nil && !slices.ContainsFunc(v.TaskGroups, unserved) {
			return v
		}
	}
	return nil
}

// fallback returns the version to import if several or none serve, or nil if that would be a guess. d is the deployment
// of the newest version.
func (h history) fallback(newest, stable *nomadVersion, d nomadDeployment) *nomadVersion {
	running, _ := h.running()
	idle := len(running) == 0

	// Nomad eventually deletes a failed deployment, and a job without deployments never becomes stable.
	rolls := func(g nomadGroup) bool { return g.Update.MaxParallel > 0 }
	deploys := d.Status != "" || newest.Type == state.JobTypeService && slices.ContainsFunc(newest.TaskGroups, rolls)
	if stable != nil && deploys {
		advancing := d.active() && !d.awaitsPromotion()
		stillServes := running[stable.spec] != nil && !advancing
		if idle || stillServes {
			return h.latestLike(stable.spec)
		}
		return nil
	}

	crashed := idle && d.Status == deploymentFailed && len(h.allocs) > 0 && !h.versions[0].Stop
	delete(running, newest.spec)
	if crashed || len(running) > 0 {
		return nil
	}
	return newest
}

// describe states how far the newest version has got, and which versions run.
func (h history) describe(newest *nomadVersion, d nomadDeployment) string {
	progress := "has a " + d.Status + " deployment"
	if d.Status == "" {
		progress = "has no successful deployment"
	} else if d.awaitsPromotion() {
		progress = "is waiting for its canaries to be promoted"
	}

	var versions []string
	for _, a := range h.allocs {
		if a.runs() && !a.DeploymentStatus.Canary {
			versions = append(versions, "version "+strconv.FormatUint(a.JobVersion, 10))
		}
	}
	running := "no allocation serves"
	if len(versions) > 0 {
		running = "the allocations run " + cli.Join(distinct(versions))
	}
	return fmt.Sprintf("version %d %s, and %s", newest.Version, progress, running)
}

// scaledSince returns the counts of the groups that were scaled after a version. A count that came with another
// specification belongs to that specification.
func (h history) scaledSince(version uint64) map[string]int {
	counts := map[string]int{}
	for i := len(h.versions) - 2; i >= 0; i-- {
		v, before := h.versions[i], h.versions[i+1]
		if v.Version <= version || v.spec != before.spec {
			continue
		}
		for _, g := range v.TaskGroups {
			if !slices.Contains(before.TaskGroups, g) {
				counts[g.Name] = g.Count
			}
		}
	}
	return counts
}

// distinct returns the sorted names without repetitions.
func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
