package state

import (
	"slices"
	"strings"
)

// confinement is what the state tells about the submitters of a job from before level 6.
type confinement int

const (
	unconfined    confinement = iota
	maybeConfined             // the token or the version is gone, or the token may have been granted host volumes
	surelyConfined
)

// confineStoredJobs sets NoHostVolume in the jobs that a confined token may have submitted before level 6, and in their
// versions. It leaves the blocks that mount a host_volume, so no job loses a mount.
func (t *tx) confineStoredJobs() {
	actors := map[string]confinement{}
	for token := range t.next.ACLTokens() {
		actor := truncate(token.Actor(), maxNameBytes)
		actors[actor] = max(actors[actor], t.next.tokenConfinement(token))
	}
	actors[PolicyAnonymous] = t.next.tokenConfinement(&ACLToken{Policies: []string{PolicyAnonymous}})

	for _, j := range slices.Collect(t.next.Jobs()) {
		c, permitted := jobConfinement(t.next.JobVersions(j.Namespace, j.IdentityID()), actors)
		if c == unconfined {
			continue
		}

		for _, v := range t.next.JobVersions(j.Namespace, j.ID) {
			if marked := t.next.withoutHostVolumes(v, c, permitted); marked != nil {
				versionRows(t.next).put(t, marked)
			}
		}
		if marked := t.next.withoutHostVolumes(t.next.Job(j.Namespace, j.ID), c, permitted); marked != nil {
			t.putJob(marked)
		}
	}
}

// tokenConfinement looks for the capability deploy-containers in the policies of a token.
func (s *Snapshot) tokenConfinement(token *ACLToken) confinement {
	names := slices.Clone(token.Policies)
	for _, name := range token.Roles {
		if role := s.ACLRole(name); role != nil {
			names = append(names, role.Policies...)
		}
	}

	confines := func(r NamespaceRule) bool { return slices.Contains(r.Capabilities, "deploy-containers") }
	builtIn, custom := 0, false
	for _, name := range names {
		if p := s.ACLPolicy(name); p != nil {
			custom = custom || slices.ContainsFunc(p.Namespaces, confines)
		} else if name == PolicyCI || strings.HasPrefix(name, PolicyCI+"@") {
			builtIn++
		}
	}

	switch {
	case builtIn == 0 && !custom:
		return unconfined
	case builtIn == len(names):
		return surelyConfined
	}
	return maybeConfined
}

// jobConfinement considers all versions, because a scale or a revert stores the blocks of one submitter under the name
// of another. It also returns the sources in the job files of submitters who may have had access to host volumes.
func jobConfinement(versions []*Job, actors map[string]confinement) (c confinement, permitted []string) {
	if !slices.ContainsFunc(versions, func(v *Job) bool { return v.Reason == "" || v.NeverStarted() }) {
		c = maybeConfined
	}

	for _, v := range versions {
		by, known := actors[v.SubmittedBy]
		isRoot := strings.HasPrefix(v.SubmittedBy, "root@") && !strings.HasSuffix(v.SubmittedBy, ")")
		if !known && !isRoot && v.SubmittedBy != "" {
			by = maybeConfined
		}

		c = max(c, by)
		if v.Reason == "" && by != surelyConfined {
			permitted = append(permitted, sourcesOfVolumes(v)...)
		}
	}
	return c, permitted
}

func sourcesOfVolumes(j *Job) (sources []string) {
	for i := range j.TaskGroups {
		for _, r := range j.TaskGroups[i].Volumes {
			sources = append(sources, r.Source)
		}
	}
	return sources
}

// withoutHostVolumes returns a copy of a job with NoHostVolume, or nil if no block needs it. Unless its submitter is
// surely confined, a block that has neither a volume nor a capacity may be waiting for the node of its host_volume.
func (s *Snapshot) withoutHostVolumes(j *Job, c confinement, permitted []string) *Job {
	isHost := func(name string) bool { return s.IsHostVolume(s.VolumeKey(j.Namespace, name, false)) }
	isMissing := func(name string) bool { return s.Volume(s.VolumeKey(j.Namespace, name, false)) == nil }

	var sources, exempt []string
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, r := range g.Volumes {
			names := r.Names(g.MaxCount())
			hadAccess := c != surelyConfined || slices.Contains(permitted, r.Source)
			mayWait := hadAccess && r.CapacityMB == 0 && slices.ContainsFunc(names, isMissing)
			if mayWait || slices.ContainsFunc(names, isHost) {
				exempt = append(exempt, r.Source)
			}
			sources = append(sources, r.Source)
		}
	}

	sources = slices.DeleteFunc(sources, func(source string) bool { return slices.Contains(exempt, source) })
	if len(sources) == 0 {
		return nil
	}
	marked := *j
	marked.DenyHostVolumes(sources)
	return &marked
}
