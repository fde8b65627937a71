package jobspecs

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// Nomad accepts settings that have no effect in their context, whereas state.Job.Validate rejects them. The functions
// in this file remove such settings from the tree, each with a warning.

// ignore removes an attribute with a warning, unless it is unset or invalid.
func (c *collector) ignore(n *node, name, reason string) {
	if a := n.attrs[name]; n.has(name) && !a.invalid {
		c.warnf(a.at, "%s is ignored: %s", name, reason)
		delete(n.attrs, name)
	}
}

// ignoreBlocks removes the nested blocks with the given name, with a warning for each.
func (c *collector) ignoreBlocks(n *node, name, reason string) {
	for _, k := range n.all(name) {
		c.warnf(k.at, "%s is ignored: %s", name, reason)
	}
	n.drop(name)
}

const onEveryNode = "the job runs one allocation on every node that meets its constraints"

func (c *collector) dropIneffectiveInJob(job *node) {
	if state.OnEveryNode(job.str("type")) && job.attrs["all_at_once"].value == true {
		c.ignore(job, "all_at_once", onEveryNode)
	}
	if job.child("multiregion") != nil && cmp.Or(job.str("region"), "global") != "global" {
		c.ignore(job, "region", "the multiregion block lists the regions")
	}
	c.dropPreferences(job, job)
	if p := job.child("parameterized"); p != nil {
		dropRepeatedKeys(p)
	}
}

// dropIneffective handles a group and its tasks. The group has already inherited from the job.
func (c *collector) dropIneffective(job, g *node) {
	c.dropPreferences(job, g)
	if count, _ := g.attrs["count"].value.(int64); count > 1 && job.str("type") == state.JobTypeSysBatch {
		c.ignore(g, "count", onEveryNode)
	}
	if !state.RunsToEnd(job.str("type")) {
		c.dropDeploymentOptions(g)
	}
	if c.handwritten && !state.OnEveryNode(job.str("type")) {
		c.warnCanaryDisk(g)
	}
	c.dropExtraNameServers(g)
	for _, t := range g.all("task") {
		c.dropPreferences(job, t)
		c.dropPayload(job, t)
		c.dropLifecycleOptions(t)
		c.dropTemplateOptions(t)
	}
}

// dropPreferences removes affinities and spreads from a block of a sysbatch job.
func (c *collector) dropPreferences(job, n *node) {
	if job.str("type") == state.JobTypeSysBatch {
		c.ignoreBlocks(n, "affinity", onEveryNode)
		c.ignoreBlocks(n, "spread", onEveryNode)
	}
}

// dropRepeatedKeys removes repetitions within each list of meta keys of a parameterized block.
func dropRepeatedKeys(p *node) {
	for _, name := range []string{"meta_required", "meta_optional"} {
		keys, ok := p.attrs[name].value.([]string)
		if !ok {
			continue
		}
		seen := map[string]bool{}
		p.attrs[name] = attr{at: p.attrs[name].at, value: slices.DeleteFunc(keys, func(key string) bool {
			repeated := seen[key]
			seen[key] = true
			return repeated
		})}
	}
}

// dropDeploymentOptions removes the options that need a deployment from an update block that turns deployments off.
func (c *collector) dropDeploymentOptions(g *node) {
	u := g.child("update")
	if u == nil || u.attrs["max_parallel"].value != int64(0) {
		return
	}
	for _, name := range []string{"canary", "auto_promote", "auto_revert", "fail_fast"} {
		if v := u.attrs[name].value; v != false && v != int64(0) {
			c.ignore(u, name, "max_parallel = 0 replaces all allocations at the same time, without a deployment")
		}
	}
}

func (c *collector) warnCanaryDisk(g *node) {
	d, u := g.child("ephemeral_disk"), g.child("update")
	if d == nil || u == nil || d.attrs["sticky"].value != true {
		return
	}
	if canaries, _ := u.attrs["canary"].value.(int64); canaries > 0 {
		c.warnf(d.attrs["sticky"].at, "canaries start with an empty disk, so updates are refused once it has data; "+
			"remove update.canary")
	}
}

// maxNameServers is the number of servers that resolvers read from resolv.conf.
const maxNameServers = 3

func (c *collector) dropExtraNameServers(g *node) {
	n := g.child("network")
	if n == nil || n.child("dns") == nil {
		return
	}
	dns := n.child("dns")
	a := dns.attrs["servers"]
	if servers, _ := a.value.([]string); len(servers) > maxNameServers {
		c.warnf(a.at, "resolvers use only the first %d servers; the others are ignored", maxNameServers)
		dns.attrs["servers"] = attr{value: servers[:maxNameServers], at: a.at}
	}
}

func (c *collector) dropPayload(job, t *node) {
	switch p := job.child("parameterized"); {
	case p == nil && job.str("ParentID") == "":
		c.ignoreBlocks(t, "dispatch_payload", "the job has no parameterized block, so it never receives a payload")
	case p != nil && p.str("payload") == state.PayloadForbidden:
		c.ignoreBlocks(t, "dispatch_payload", `parameterized.payload is "forbidden"`)
	}
}

func (c *collector) dropLifecycleOptions(t *node) {
	l := t.child("lifecycle")
	if l == nil {
		return
	}
	if l.str("hook") == state.HookPoststop {
		const reason = "a poststop task runs once, after all other tasks have exited"
		if l.attrs["sidecar"].value == true {
			c.ignore(l, "sidecar", reason)
		}
		if t.attrs["leader"].value == true {
			c.ignore(t, "leader", reason)
		}
	}
	if sidecar := l.attrs["sidecar"]; sidecar.value != true && !sidecar.invalid {
		for _, s := range t.all("service") {
			c.ignoreBlocks(s, "check", "the task runs only once; set sidecar = true if it keeps running")
		}
	}
}

func (c *collector) dropTemplateOptions(t *node) {
	for _, k := range t.all("template") {
		if s := k.child("change_script"); s != nil && !s.has("command") && k.str("change_mode") != state.ChangeScript {
			c.ignoreBlocks(k, "change_script", "it has no command")
		}
	}
}

// cniMode replaces a CNI network with the pod network.
func (c *collector) cniMode(g *node) {
	n := g.child("network")
	if n == nil || !strings.HasPrefix(n.str("mode"), "cni/") {
		return
	}
	at := n.attrs["mode"].at
	c.warnf(at, "mode %q is treated as \"bridge\": Drover does not use CNI plugins, so the allocation gets an address "+
		"in the cluster's pod network, and other machines reach it only through its ports", n.str("mode"))
	n.attrs["mode"] = attr{value: state.NetworkBridge, at: at}
}

// dropMountOptions removes mount_options from the volume blocks that do not request a CSI volume.
func (c *collector) dropMountOptions(g *node) {
	for _, v := range g.all("volume") {
		if options := v.child("mount_options"); options != nil && v.str("type") != state.VolumeTypeCSI {
			c.warnf(options.at, `mount_options has no effect: it requires type = "csi"`)
			v.children = slices.DeleteFunc(v.children, func(k *node) bool { return k == options })
		}
	}
}

// warnUnprivilegedPlugins warns about containers that are declared to mount CSI volumes and cannot.
func (c *collector) warnUnprivilegedPlugins(g *node) {
	for _, t := range g.all("task") {
		plugin := t.child("csi_plugin")
		config, _ := t.attrs["config"].value.(map[string]any)
		if plugin != nil && plugin.str("type") != state.CSIPluginController &&
			state.CanonicalDriver(t.str("driver")) == "containerd" &&
			(config["privileged"] == nil || config["privileged"] == false) {
			c.warnf(plugin.at, "the task will fail to start: a plugin that mounts volumes needs privileged = true in "+
				"its config")
		}
	}
}

// warnEndlessRestarts warns about tasks whose restart attempts can never be exhausted. Defaults have been applied.
func (c *collector) warnEndlessRestarts(groups []*node) {
	for _, g := range groups {
		if _, fits := restartTimes(g.child("restart")); !fits {
			continue // an error
		}
		for _, t := range g.all("task") {
			if p, fits := restartTimes(t.child("restart")); !fits && c.handwritten {
				c.warnf(t.child("restart").at, "%d attempts with a delay of %s do not fit into an interval of %s, so "+
					"the task is restarted without limit", p.Attempts, p.Delay, p.Interval)
			}
		}
	}
}

// restartTimes returns the numbers of a restart block, and whether the attempts fit into the interval.
func restartTimes(n *node) (p state.RestartPolicy, fits bool) {
	if n == nil {
		return p, true
	}
	attempts, _ := n.attrs["attempts"].value.(int64)
	delay, _ := n.attrs["delay"].value.(int64)
	interval, valid := n.attrs["interval"].value.(int64)
	p = state.RestartPolicy{Attempts: int(attempts), Delay: time.Duration(delay), Interval: time.Duration(interval)}
	return p, !valid || attempts == 0 || delay <= interval/attempts
}
