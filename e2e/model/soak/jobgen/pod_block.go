package jobgen

import "slices"

// IsPod reports whether the group has a pod block. It does only where its other settings already imply most of it.
func (g *Group) IsPod() bool {
	// The cluster keeps the block of a task that looks converted.
	unsuitable := func(t *Task) bool { return t.CannotStart() || t.Literal && t.NoTaskDirs }
	return (g.OnFailure && g.ImmediateAccess || g.FailOnTimeout) && !slices.ContainsFunc(g.Tasks, unsuitable)
}

// IsPodWithVariables reports whether the group has a pod block whose addition or removal replaces its allocations.
func (g *Group) IsPodWithVariables() bool {
	reads := func(t *Task) bool { return t.Secret != NoSecret || len(t.Templates) > 0 }
	return g.IsPod() && slices.ContainsFunc(g.Tasks, reads)
}

func (e *editor) makePod() {
	g := e.group
	g.OnFailure, g.AutoRevert = true, true
	g.ImmediateAccess, g.FailOnTimeout = true, true
	if g.Update == NoUpdateBlock && !e.job.Batch() {
		g.Update = StopFirst
	}
}

// podBlock derives the block from settings that replace allocations anyway. So the hash follows the network policy.
func (f *file) podBlock(g *Group) {
	if !g.IsPod() {
		return
	}
	f.lineIf(g.IsPodWithVariables(), `meta { pod = "true" }`) // otherwise only the removal would replace them

	f.line("pod {\ntemplate_hash = %q", g.AllowFrom)
	f.line("labels = { app = \"soak\" }\nports = { http = \"80\" }")
	f.line("fs_group = %d", f.VolumeGroup)
	f.lineIf(g.Subdomain != "", `dns_name = "m-${NOMAD_SHORT_ALLOC_ID}.%s"`, g.Subdomain)
	f.lineIf(g.GroupOwned, `fs_group_change = "on_root_mismatch"`)
	f.lineIf(f.job.Batch(), `restart_policy = "never"`)
	f.line(`termination_logs = { %q = "/dev/message" }`, g.Tasks[0].Name)

	hasFiles := slices.ContainsFunc(g.Tasks, func(t *Task) bool { return t.Secret == AllFiles })
	f.lineIf(hasFiles, `volume "items" { type = "projected" }`)
	f.line(`volume "scratch" { type = "empty_dir" }`)
	f.line("volume \"cache\" {\ntype = \"memory\"\nsize = 1\n}\n}")
}
