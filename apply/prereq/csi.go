package prereq

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// requestsCSI reports whether the group's block for a volume has the type csi.
func (u volumeUser) requestsCSI(name string) bool {
	for _, v := range u.group.Volumes {
		if v.Type == state.VolumeTypeCSI && (v.Source == name || v.PerAlloc && strings.HasPrefix(name, v.Source+"[")) {
			return true
		}
	}
	return false
}

// pluginIDs returns the IDs of the plugins that the cluster's jobs or the checked ones declare.
func (c *checker) pluginIDs() []string {
	ids := slices.Collect(maps.Keys(c.snap.CSIPlugins()))
	for _, j := range c.jobs {
		for _, p := range j.CSIPlugins() {
			ids = append(ids, p.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// provideCSIVolume reports a missing CSI volume. It returns false if there is no plugin, so that the caller suggests a
// volume of another type, which the job accepts as well.
func (c *checker) provideCSIVolume(u volumeUser, name string) bool {
	ids := c.pluginIDs()
	if len(ids) == 0 {
		return false
	}
	summary := fmt.Sprintf("Volume %q does not exist%s. Once its plugin runs, create it from its file, or:", name,
		inNamespace(u.job.Namespace))
	args := []string{"volume", "create", name, "--plugin", ids[0], "--capacity", "10GiB"}
	if len(ids) > 1 {
		args[4] = "PLUGIN"
	}
	for _, r := range u.group.VolumeRequests() {
		if r.AccessMode != "" && (r.Source == name || r.PerAlloc && strings.HasPrefix(name, r.Source+"[")) {
			args = append(args, "--access-mode", r.AccessMode)
		}
	}
	c.add(u.job, state.Prerequisite{Kind: state.PrerequisiteVolume, Summary: summary,
		Command: command(u.job.Namespace, args...)})
	return true
}

// checkCSIVolumes reports the existing CSI volumes of a group whose plugin neither runs nor is among the checked jobs.
func (c *checker) checkCSIVolumes(job *state.Job, g *state.TaskGroup) {
	for _, r := range c.snap.VolumeRequests(job, g) {
		v := c.snap.Volume(c.snap.VolumeKey(job.Namespace, r.SourceOf(0), r.Named()))
		if v == nil || v.CSI == nil {
			continue
		}
		id := v.CSI.PluginID
		declares := func(j *state.Job) bool {
			return slices.ContainsFunc(j.CSIPlugins(), func(p *state.CSIPluginConfig) bool { return p.ID == id })
		}
		if state.HealthyTasks(c.snap.CSIPlugins()[id].Nodes) == 0 && !slices.ContainsFunc(c.jobs, declares) {
			c.add(job, state.Prerequisite{
				Kind: state.PrerequisiteVolume,
				Summary: fmt.Sprintf("Volume %q needs the CSI plugin %s, which is not healthy on any node.", v.Name,
					id),
				Command: command(state.NamespaceDefault, "plugin", "status", id),
			})
		}
	}
}
