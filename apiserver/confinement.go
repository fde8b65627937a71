package apiserver

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// This file enforces api.CapDeployContainers. A job is privileged if its submitter could take over a node or gain
// permissions. A confined caller can neither create such a job nor change one.

// maxShownPrivileges limits the privileges that one error lists.
const maxShownPrivileges = 5

// admitConfined returns an error if a confined caller's command stores or changes a privileged job.
func (c *call) admitConfined(snap *state.Snapshot, cmd state.Command) error {
	for _, a := range storedJobs(snap, cmd) {
		if err := c.checkConfined(snap, a.Job); err != nil {
			return err
		}
	}
	for _, job := range controlledJobs(snap, cmd) {
		if err := c.checkControl(snap, job); err != nil {
			return err
		}
	}
	return nil
}

// controlledJobs returns the jobs that a command changes without storing a version. Those that do not exist are nil.
func controlledJobs(snap *state.Snapshot, cmd state.Command) (jobs []*state.Job) {
	switch cmd := cmd.(type) {
	case state.StopJob:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.RunAgain:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.DispatchJob:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.ScaleGroup:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.SteerRollout:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.TagVersion:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.UntagVersion:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.RevertStack:
		return slices.Collect(snap.JobsOfStack(cmd.Namespace, cmd.Name))
	case state.ApplyJobs:
		for _, stop := range cmd.Stops {
			jobs = append(jobs, snap.Job(stop.Namespace, stop.ID))
		}
	}
	return jobs
}

// checkConfined returns an error if the caller is confined and may not register a job.
func (c *call) checkConfined(snap *state.Snapshot, job *state.Job) error {
	if !c.grant.Confined(c.rt.Capability, job.Namespace) {
		return nil
	}

	if uses := append(c.privileges(snap, job), c.unsafeVolumes(snap, job)...); len(uses) > 0 {
		return c.refusePrivileged("job "+job.ID, uses)
	}
	return c.checkControl(snap, snap.Job(job.Namespace, job.ID))
}

// checkControl returns an error if the caller is confined and a stored job, which may be nil, is privileged. The
// versions that a failed deployment would bring back count too.
func (c *call) checkControl(snap *state.Snapshot, job *state.Job) error {
	if job == nil || !c.grant.Confined(c.rt.Capability, job.Namespace) {
		return nil
	}

	versions := []*state.Job{job, snap.StableVersion(job, "")}
	for i := range job.TaskGroups {
		versions = append(versions, snap.FallbackVersion(job, job.TaskGroups[i].Name))
	}

	for _, v := range slices.Compact(versions) {
		if v == nil {
			continue
		}
		if uses := c.privileges(snap, v); len(uses) > 0 {
			return c.refusePrivileged(fmt.Sprintf("version %d of the existing job %s", v.Version, v.ID), uses)
		}
	}
	return nil
}

func (c *call) refusePrivileged(subject string, uses []string) error {
	if more := len(uses) - maxShownPrivileges; more > 0 {
		uses = append(uses[:maxShownPrivileges], fmt.Sprintf("%d more", more))
	}

	next := "you are authenticated as " + c.grant.name() + ", which is limited to unprivileged containers in " +
		`network { mode = "bridge" }; other jobs require ` + string(c.rt.Capability)
	err := api.NewError(api.CodeForbidden, next, "permission denied: %s uses %s", subject, strings.Join(uses, ", and "))
	c.audit(c.r.URL.Path, err)
	return err
}

// unprivilegedPorts returns the static ports that a confined caller may use. On a low port, a container could replace
// the ingress or the DNS server, or pose as the node's SSH server. On those of the Consul catalog, it would receive the
// tokens of the catalog's clients.
func unprivilegedPorts(nodes iter.Seq[*state.Node]) (ranges state.PortRanges) {
	excluded := map[int]bool{8500: true, 8600: true, math.MaxUint16 + 1: true}
	for n := range nodes {
		for text := range strings.SplitSeq(n.Attributes[state.AttrCatalogPorts], ",") {
			if port, err := strconv.ParseUint(text, 10, 16); err == nil {
				excluded[int(port)] = true
			}
		}
	}

	first := 1024
	for _, port := range slices.Sorted(maps.Keys(excluded)) {
		if port > first {
			ranges = append(ranges, fmt.Sprintf("%d-%d", first, port-1))
		}
		first = max(first, port+1)
	}
	return ranges
}

// privileges lists what makes a job privileged.
func (c *call) privileges(snap *state.Snapshot, job *state.Job) []string {
	limits := state.Namespace{Capabilities: &state.NamespaceCapabilities{
		DisableHostAccess: true, StaticPorts: unprivilegedPorts(snap.Nodes()),
	}}
	if n := snap.Namespace(job.Namespace); n != nil {
		limits.Ingress = n.Ingress
	}
	uses := limits.Refuses(job)

	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		uses = append(uses, tagPrivileges(snap, job, g)...)
		for k := range g.Tasks {
			uses = append(uses, c.taskPrivileges(snap, job, g, &g.Tasks[k])...)
		}
	}

	for key, use := range c.ungrantedVolumes(snap, job) {
		if snap.OffersHostVolume(key) {
			uses = append(uses, fmt.Sprintf("host volume %q", use.Name))
		}
	}
	slices.Sort(uses)
	return slices.Compact(uses)
}

func (c *call) taskPrivileges(snap *state.Snapshot, job *state.Job, g *state.TaskGroup, t *state.Task) (uses []string) {
	if len(t.Artifacts) > 0 && !snap.ConfinesDownloads(job.Namespace) {
		uses = append(uses, fmt.Sprintf("an artifact in task %q, which is downloaded with the node's network access "+
			"unless the namespace is restricted", t.Name))
	}

	task := state.JobACL{Namespace: job.Namespace, JobID: job.IdentityID(), Group: g.Name, Task: t.Name}
	for p := range auth.WorkloadPolicies(snap, task) {
		if !c.grant.Includes(p) {
			uses = append(uses, fmt.Sprintf("the permissions of policy %q, which is attached to it", p.Name))
		}
	}
	return uses
}

// ungrantedVolumes returns the mounts of a job that none of the caller's host_volume rules grants, by volume key.
func (c *call) ungrantedVolumes(snap *state.Snapshot, job *state.Job) map[string]state.VolumeUse {
	uses := map[string]state.VolumeUse{}
	for _, use := range job.VolumeUses() {
		if _, granted := c.grant.Mount(use); !granted {
			uses[snap.VolumeKey(job.Namespace, use.Name, use.Named)] = use
		}
	}
	return uses
}

// unsafeVolumes lists the volumes through which a new version could get privileges indirectly: those that may turn out
// to be host volumes, and those of privileged jobs, which may keep their programs or credentials in them.
func (c *call) unsafeVolumes(snap *state.Snapshot, job *state.Job) (uses []string) {
	added := c.ungrantedVolumes(snap, job)
	for key, name := range undefinedVolumes(snap, job) {
		if _, ungranted := added[key]; ungranted {
			uses = append(uses, fmt.Sprintf("volume %q, which does not exist (give it a capacity, or have it created "+
				"with %s)", name, wording.InlineCommand("volume create", job.Namespace, name)))
		}
	}

	if old := snap.Job(job.Namespace, job.ID); old != nil { // an operator's backup job must not block its updates
		for key := range c.ungrantedVolumes(snap, old) {
			delete(added, key)
		}
	}
	if len(added) > 0 {
		uses = append(uses, c.privilegedVolumes(snap, added)...)
	}

	slices.Sort(uses)
	return slices.Compact(uses)
}

// undefinedVolumes returns the names of the volumes that a job needs, does not create and cannot find, by key.
func undefinedVolumes(snap *state.Snapshot, job *state.Job) map[string]string {
	names := map[string]string{}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for _, r := range g.Volumes {
			for _, name := range r.Names(g.MaxCount()) {
				key := snap.VolumeKey(job.Namespace, name, false)
				if r.CapacityMB == 0 && !r.Create && snap.Volume(key) == nil && !snap.OffersHostVolume(key) {
					names[key] = name
				}
			}
		}
	}
	return names
}

// privilegedVolumes describes those of the given volumes that a privileged job mounts.
func (c *call) privilegedVolumes(snap *state.Snapshot, volumes map[string]state.VolumeUse) (uses []string) {
	for other := range snap.Jobs() {
		for _, theirs := range other.VolumeUses() {
			ours, shared := volumes[snap.VolumeKey(other.Namespace, theirs.Name, theirs.Named)]
			if shared && len(c.privileges(snap, other)) > 0 {
				uses = append(uses, fmt.Sprintf("volume %q of a privileged job", ours.Name))
			}
		}
	}
	return uses
}
