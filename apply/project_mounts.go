package apply

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// service is a task of a project, with its group.
type service struct {
	*state.Task
	group *state.TaskGroup
}

// services yields the tasks of a job. Changes to them change the job.
func (p project) services() iter.Seq[service] {
	return func(yield func(service) bool) {
		for i := range p.TaskGroups {
			g := &p.TaskGroups[i]
			for k := range g.Tasks {
				if !yield(service{&g.Tasks[k], g}) {
					return
				}
			}
		}
	}
}

// service returns the task with a name, which may have moved to another group.
func (p project) service(name string) (service, bool) {
	for s := range p.services() {
		if s.Name == name {
			return s, true
		}
	}
	return service{}, false
}

// pathOf returns the path that a mount's volume stands for, as a Compose file writes it, or "".
func (s service) pathOf(m state.VolumeMount) string {
	_, name, _ := strings.Cut(s.group.Volumes[m.Volume].Origin, ":")
	return name
}

// source is the path that a service mounts.
type source struct {
	path      string // "" for read-only files of the project, whose path is not stored
	inProject bool
}

// sources returns the paths that a service mounts, by their targets.
func (s service) sources(jobID string) map[string]source {
	all := map[string]source{}
	binds, _ := values.List(s.Config["volumes"]) // the conversion writes a list
	for _, bind := range binds {
		from, target, _ := strings.Cut(strings.TrimSuffix(bind, ":ro"), ":")
		if path.IsAbs(from) {
			all[target] = source{path: from}
		} else {
			all[target] = source{inProject: true}
		}
	}

	for _, m := range s.VolumeMounts {
		if name := s.pathOf(m); name != "" {
			inProject := name == "." || strings.HasPrefix(name, "./")
			all[m.Destination] = source{path: cmp.Or(m.SubPath, name), inProject: inProject}
		} else if strings.HasPrefix(s.group.Volumes[m.Volume].Source, jobID+".copy/") {
			all[m.Destination] = source{inProject: true}
		}
	}
	return all
}

// mayBe reports whether two sources may be one absolute path, which is inside only one checkout of the project.
func (s source) mayBe(other source) bool {
	hasName := func(s source) bool { return s.path != "" && s.path != "." }
	namesDiffer := hasName(s) && hasName(other) && path.Base(s.path) != path.Base(other.path)
	return s.inProject != other.inProject && !namesDiffer
}

// checkSources refuses a mount that may have left or entered the project only because the project is elsewhere.
func (p project) checkSources(old project) error {
	if dir := p.release.Project.Path; dir != "" && dir == old.release.Project.Path {
		return nil
	}

	for s := range p.services() {
		before, found := old.service(s.Name)
		if !found {
			continue
		}

		was, is := before.sources(p.ID), s.sources(p.ID)
		for _, target := range slices.Sorted(maps.Keys(is)) {
			if earlier, found := was[target]; found && earlier.mayBe(is[target]) {
				return refusal(cause.MountSwitched, "write a path in the project as ./PATH, or apply it from its "+
					"earlier place; if you have edited the mount, first apply the project from here without that edit",
					"service %q would lose the files in %s: their path is inside the project in one checkout, and "+
						"outside it in another", s.Name, target)
			}
		}
	}
	return nil
}

// keepFileMounts keeps mounting the file in a volume that was made for one. Without the file, a checkout cannot tell
// its path from a directory's.
func (p project) keepFileMounts(snap *state.Snapshot, old project) {
	before, now := old.fileMounts(), p.fileMounts()
	for s := range p.services() {
		for i, m := range s.VolumeMounts {
			request := s.group.Volumes[m.Volume]
			was, isFile := before[request.Source]
			if !isFile {
				continue
			}

			// A volume that was deleted since then starts with what the project has now.
			v := snap.Volume(snap.VolumeKey(p.Namespace, request.Source, false))
			if v == nil || v.Deleted || v.CreateIndex > old.JobModifyIndex {
				continue
			}

			if _, isKnown := now[request.Source]; !isKnown && m.SubPath == "" {
				s.VolumeMounts[i].SubPath = was.name
			}
			request.FormerSources = was.formerSources // the conversion adds one for a directory
			s.group.Volumes[m.Volume] = request
		}
	}
}

// fileMount is a volume that holds a single file.
type fileMount struct {
	name          string
	formerSources *[]string
}

// fileMounts returns those of a job, by the name of the volume.
func (p project) fileMounts() map[string]fileMount {
	files := map[string]fileMount{}
	for s := range p.services() {
		for _, m := range s.VolumeMounts {
			if m.SubPath != "" && m.SubPath == path.Base(s.pathOf(m)) {
				r := s.group.Volumes[m.Volume]
				files[r.Source] = fileMount{m.SubPath, r.FormerSources}
			}
		}
	}
	return files
}

// keepCopiedFiles keeps the templates of writable mounts that a job lacks, because nodes would remove their files from
// the volume. Only a file that is known to have been deleted from the project goes.
func (p project) keepCopiedFiles(old project) (warnings []string) {
	was, is := old.release.Project, p.release.Project
	var deletable []string
	if was.Same(is) && was.InGit() == is.InGit() {
		deletable = old.release.Files
	}

	for s := range p.services() {
		before, found := old.service(s.Name)
		if !found {
			continue
		}

		var kept []string
		for _, m := range before.VolumeMounts {
			kept = append(kept, s.keepCopies(before, m, deletable)...)
		}
		if len(kept) > 0 {
			warnings = append(warnings, fmt.Sprintf("service %q keeps %s, which this checkout lacks", s.Name,
				strings.Join(kept, ", ")))
		}
	}
	return warnings
}

// keepCopies adds the missing templates of one earlier mount, and returns the paths of their files in the container.
func (s service) keepCopies(before service, was state.VolumeMount, deletable []string) (kept []string) {
	volume := before.group.Volumes[was.Volume].Source
	i := slices.IndexFunc(s.VolumeMounts, func(m state.VolumeMount) bool {
		return m.Destination == was.Destination && m.SubPath == was.SubPath &&
			s.group.Volumes[m.Volume].Source == volume
	})
	if i < 0 || was.CopyFrom == "" {
		return nil
	}

	// Without any of its files, the mount has no templates, and another mount may have taken their place.
	m := &s.VolumeMounts[i]
	hasPlace := func(t state.Template) bool { return strings.HasPrefix(t.DestPath+"/", was.CopyFrom+"/") }
	if m.CopyFrom == "" && slices.ContainsFunc(s.Templates, hasPlace) {
		return nil
	}

	from := cmp.Or(m.CopyFrom, was.CopyFrom)
	for k, t := range before.Templates {
		if !hasPlace(t) {
			continue
		}

		below := strings.TrimPrefix(t.DestPath, was.CopyFrom)
		t.DestPath = from + below
		isPresent := slices.ContainsFunc(s.Templates, func(other state.Template) bool { return collide(t, other) })
		if isPresent || slices.Contains(deletable, path.Join(volume, was.SubPath, below)) {
			continue
		}

		// At its earlier position, the template leaves the job unchanged.
		m.CopyFrom, s.Templates = from, slices.Insert(s.Templates, min(k, len(s.Templates)), t)
		kept = append(kept, path.Join(m.Destination, below))
	}
	return kept
}

// collide reports whether two templates write the same file, or one needs the other's as a directory.
func collide(a, b state.Template) bool {
	return strings.HasPrefix(a.DestPath+"/", b.DestPath+"/") || strings.HasPrefix(b.DestPath, a.DestPath+"/")
}
