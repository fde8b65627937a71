package state

import (
	"slices"
	"strings"
)

// submitter is what the state tells about the author of a job version from before level 6. The zero value stands for
// an unknown one, such as a deleted token.
type submitter struct {
	unconfined bool
	mounts     []HostVolumeRule
}

// mayMount reports whether the submitter certainly has access to a host_volume.
func (s submitter) mayMount(name string, write bool) bool {
	matches := func(r HostVolumeRule) bool { return MatchesPattern(r.Name, name) }
	refuses := func(r HostVolumeRule) bool {
		permits := r.Access == AccessWrite || r.Access == AccessRead && !write
		return matches(r) && !permits
	}
	return s.unconfined || slices.ContainsFunc(s.mounts, matches) && !slices.ContainsFunc(s.mounts, refuses)
}

// confineStoredJobs sets NoHostVolume in the jobs that a confined token may have submitted before level 6, and in their
// versions. It leaves the blocks that mount a host_volume.
func (t *tx) confineStoredJobs() {
	actors := map[string]submitter{}
	for token := range t.next.ACLTokens() {
		if token.Owner != nil && token.Owner.AccessorID != "" { // a session acts as its owner
			continue
		}

		actor := truncate(token.Actor(), maxNameBytes)
		if _, ambiguous := actors[actor]; ambiguous {
			actors[actor] = submitter{}
		} else {
			actors[actor] = t.next.submitterWith(token)
		}
	}
	actors[PolicyAnonymous] = t.next.submitterWith(&ACLToken{Policies: []string{PolicyAnonymous}})

	mounted := map[JobKey][]string{} // a run counts for its parent
	for j := range t.next.Jobs() {
		owner := JobKey{j.Namespace, j.IdentityID()}
		mounted[owner] = append(mounted[owner], t.next.unofferedMounts(j)...)
	}

	for _, j := range slices.Collect(t.next.Jobs()) {
		confined, permitted := jobConfinement(t.next.JobVersions(j.Namespace, j.IdentityID()), actors)
		if !confined {
			continue
		}

		inUse := mounted[JobKey{j.Namespace, j.IdentityID()}]
		for _, v := range t.next.JobVersions(j.Namespace, j.ID) {
			if marked := t.next.withoutHostVolumes(v, permitted, inUse); marked != nil {
				versionRows(t.next).put(t, marked)
			}
		}
		if marked := t.next.withoutHostVolumes(t.next.Job(j.Namespace, j.ID), permitted, inUse); marked != nil {
			t.putJob(marked)
		}
	}
}

// submitterWith reads the policies of a token. One that can no longer submit jobs may have been confined.
func (s *Snapshot) submitterWith(token *ACLToken) submitter {
	names := slices.Clone(token.Policies)
	for _, name := range token.Roles {
		if role := s.ACLRole(name); role != nil {
			names = append(names, role.Policies...)
		}
	}

	confines := func(r NamespaceRule) bool { return slices.Contains(r.Capabilities, "deploy-containers") }
	submits := func(r NamespaceRule) bool {
		return r.Access == AccessWrite || slices.Contains(r.Capabilities, "submit-job")
	}
	submittingBuiltIns := []string{"deployer", "developer", "management", PolicyAnonymous}

	var mounts []HostVolumeRule
	confined, maySubmit := false, token.Type == TokenManagement
	for _, name := range names {
		if p := s.ACLPolicy(name); p != nil {
			confined = confined || slices.ContainsFunc(p.Namespaces, confines)
			maySubmit = maySubmit || slices.ContainsFunc(p.Namespaces, submits)
			mounts = append(mounts, p.HostVolumes...)
			continue
		}

		builtIn, _, _ := strings.Cut(name, "@")
		confined = confined || builtIn == PolicyCI
		maySubmit = maySubmit || slices.Contains(submittingBuiltIns, builtIn)
	}
	return submitter{unconfined: maySubmit && !confined, mounts: mounts}
}

// jobConfinement considers all versions, newest first, because a scale or a revert stores the blocks of one submitter
// under the name of another. It also returns the sources that the submitter of a job file may mount as host volumes.
func jobConfinement(versions []*Job, actors map[string]submitter) (confined bool, permitted []string) {
	confined = len(versions) == 0
	for i, v := range versions {
		by, known := actors[v.SubmittedBy]
		if !known {
			isRoot := strings.HasPrefix(v.SubmittedBy, "root@") && !strings.HasSuffix(v.SubmittedBy, ")")
			by.unconfined = isRoot || v.SubmittedBy == ""
		}

		fromFile := v.Reason == "" || v.NeverStarted()
		hasPredecessor := i+1 < len(versions) && versions[i+1].Version+1 == v.Version
		confined = confined || !by.unconfined || !fromFile && !hasPredecessor
		if fromFile {
			permitted = append(permitted, by.permittedSources(v)...)
		}
	}

	// A revert can restore the blocks of a version that has since been pruned.
	unpermitted := func(source string) bool { return !slices.Contains(permitted, source) }
	for _, v := range versions {
		allSources := submitter{unconfined: true}.permittedSources(v)
		confined = confined || slices.ContainsFunc(allSources, unpermitted)
	}
	return confined, permitted
}

func (s submitter) permittedSources(j *Job) (sources []string) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for label, r := range g.Volumes {
			names := r.Names(max(g.MaxCount(), 1))
			if !slices.ContainsFunc(names, func(name string) bool { return !s.mayMount(name, g.Writes(label)) }) {
				sources = append(sources, r.Source)
			}
		}
	}
	return sources
}

// unofferedMounts returns the sources that a job's allocations have mounted, and that their nodes declare as host
// volumes whose directory is missing at the moment.
func (s *Snapshot) unofferedMounts(j *Job) (sources []string) {
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		g, n := s.groupOf(a), s.Node(a.NodeID)
		if g == nil || n == nil || !a.HasStarted() {
			continue
		}

		for _, r := range g.Volumes {
			key := s.VolumeKey(j.Namespace, r.SourceOf(a.Index), false)
			created := r.Create || s.Volume(key) != nil || s.VolumeOwner(key).DataLost
			if n.Attributes[AttrMissingHostVolume(key)] != "" && !created {
				sources = append(sources, r.Source)
			}
		}
	}
	return sources
}

// withoutHostVolumes returns a copy of a job with NoHostVolume, or nil if no block needs it. A permitted block that has
// neither a volume nor a capacity may be waiting for the node of its host_volume.
func (s *Snapshot) withoutHostVolumes(j *Job, permitted, mounted []string) *Job {
	isHost := func(name string) bool { return s.IsHostVolume(s.VolumeKey(j.Namespace, name, false)) }
	isMissing := func(name string) bool { return s.Volume(s.VolumeKey(j.Namespace, name, false)) == nil }

	var sources []string
	exempt := slices.Clone(mounted)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, r := range g.Volumes {
			names := r.Names(max(g.MaxCount(), 1))
			waits := r.CapacityMB == 0 && slices.ContainsFunc(names, isMissing)
			if waits && slices.Contains(permitted, r.Source) || slices.ContainsFunc(names, isHost) {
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
