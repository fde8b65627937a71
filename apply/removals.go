package apply

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// maxLosses limits what a refusal names of each kind.
const maxLosses = 20

// CheckRemovals refuses a version that lacks a part of a Compose project or of a workload from manifests, unless the
// request allows that. It then warns of the volumes whose data stays behind.
func (v *Version) CheckRemovals(snap *state.Snapshot) (warnings []string, err error) {
	old, next := storedProject(snap, v.Job.Namespace, v.Job.ID), project{Job: v.Job, release: v.Record}
	isProtected := old.release.Origin == state.FromCompose || old.release.Origin == state.FromManifests
	if old.Job == nil || (!isProtected && v.Project == nil) {
		return nil, nil
	}
	return v.checkRemovals(old, next)
}

func (v *Version) checkRemovals(old, next project) (warnings []string, err error) {
	// Pipelines always prune, so that alone must not open a route whose guard is in a file that they cannot read.
	opened := next.openedEntryPoints(old)
	if len(opened) > 0 && v.Project != nil && !v.Project.KnowsTraefik {
		return nil, refusal(cause.Middleware, "to keep the protection, "+opened[0].Remedy()+"; to drop it, first "+
			"apply the project with Traefik, but without that setting, and add --prune",
			"the routes on the entry point %s would lose Traefik's %s", opened[0].EntryPoint, opened[0])
	}

	// Nothing is kept of a project from before level 8, so an unset variable may be why a secret goes.
	isUnrecorded := v.Project != nil && old.release.Project.Path == "" && !v.Allow.Secrets
	if isUnrecorded && slices.ContainsFunc(v.Project.Inputs, func(in api.Input) bool { return in.Absent }) {
		if lost := next.lostSecrets(old); len(lost) > 0 {
			return nil, refusal(cause.InputMissing, "apply it once from a checkout that has its env files; to go "+
				"without the secret, add --prune --update-secrets", "variables are not set, and job %q would lose the "+
				"secret %s", old.ID, strings.Join(lost, ", "))
		}
	}

	volumes := next.lostVolumes(old)
	if v.Allow.Removals {
		for _, name := range volumes {
			warnings = append(warnings, fmt.Sprintf("job %q no longer mounts volume %q. What its services wrote stays "+
				"there; to get it, run `%s FILE`", old.ID, name, wording.Command("volume export", old.Namespace, name)))
		}
		return warnings, nil
	}

	var losses []string
	add := func(kind string, names []string) {
		if len(names) > maxLosses {
			names = append(names[:maxLosses], fmt.Sprint(len(names)-maxLosses, " more"))
		}
		if len(names) > 0 {
			losses = append(losses, kind+" "+strings.Join(names, ", "))
		}
	}
	add("the service", next.lostServices(old))
	add("the volume", volumes)
	add("the secret", next.lostSecrets(old))
	add("the guard", next.lostGuards(old, opened))
	add("the last address of", next.lostAddresses(old))
	add("another checkout's untracked file", v.lostFiles(old))

	if len(losses) == 0 {
		return nil, nil
	}
	return nil, refusal(cause.Removes, v.removalHint(old), "job %q would lose %s", old.ID, strings.Join(losses, "; "))
}

func (v *Version) removalHint(old project) string {
	switch {
	case v.Project != nil:
		return "if that is intended, add --prune, which deletes no volume; if the job is another application, choose " +
			"a name with --project-name"
	case old.release.Origin == state.FromManifests && v.Record.Origin == state.FromManifests:
		return "if that is intended, apply the whole application with --stack NAME --prune, or add --prune to " +
			"`drover job run`; in the API, set Allow.Removals"
	}
	return "if that is intended, add --prune to `drover job run` or `drover apply`; in the API, set Allow.Removals"
}

// lostServices returns the tasks that a job lacks. The containers of a pod are parts of one service.
func (p project) lostServices(old project) (names []string) {
	if old.release.Origin == state.FromManifests && p.release.Origin == state.FromManifests {
		return nil
	}

	for s := range old.services() {
		if _, stays := p.service(s.Name); !stays {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lostVolumes returns the volumes that the earlier version could write to, and a job does not use. Those of an image's
// VOLUME have their own rule.
func (p project) lostVolumes(old project) []string {
	written, earlier := map[string]bool{}, project{Job: imagevolume.Without(old.Job)}
	for s := range earlier.services() {
		for _, m := range s.VolumeMounts {
			if r := s.group.Volumes[m.Volume]; !m.ReadOnly && !r.ReadOnly {
				written[r.Source] = true
			}
		}

		// A global service names its volumes in the driver's options.
		for _, r := range old.VolumeRequests(s.group) {
			if r.Named() && !r.ReadOnly {
				written[r.Source] = true
			}
		}
	}

	return slices.DeleteFunc(slices.Sorted(maps.Keys(written)), p.uses)
}

// uses reports whether a job has a volume with that source.
func (p project) uses(volume string) bool {
	return slices.ContainsFunc(p.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(p.VolumeRequests(&g), func(r state.VolumeRequest) bool { return r.Source == volume })
	})
}

// The references to an item of a variable: through a secret block, and in a template.
var (
	blockItem    = regexp.MustCompile(`\$\{` + regexp.QuoteMeta(state.SecretPrefix) + `[^.}]+\.([^}]+)}`)
	templateItem = regexp.MustCompile(`\(nomadVar "[^"]+"\)(?:\.| ")(\w+)`)
)

// secrets returns the items that a service refers to, by their place: the name of an environment variable or of a file,
// or "" for its commands and checks. The contents of its variables do not count, because those may have unused items.
func (s service) secrets() map[string][]string {
	all := map[string][]string{}
	add := func(place string, pattern *regexp.Regexp, text string) {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			item := m[1]
			if item == "value" { // the only item of a file's variable
				item = place
			}
			all[place] = append(all[place], item)
		}
	}

	for name, value := range s.Env {
		add(name, blockItem, value)
	}
	for _, t := range s.Templates {
		add(path.Base(t.DestPath), templateItem, t.EmbeddedTmpl)
	}

	add("", blockItem, fmt.Sprint(s.Config))
	for _, registered := range s.registrations() {
		for _, check := range registered.Checks {
			add("", blockItem, fmt.Sprint(check))
		}
	}
	return all
}

// lostSecrets names the secrets that the remaining services no longer get. One stays if its item is used elsewhere, or
// if another takes its place, as when it moves to an env file.
func (p project) lostSecrets(old project) (names []string) {
	for before := range old.services() {
		s, stays := p.service(before.Name)
		if !stays {
			continue
		}

		now := s.secrets()
		used := slices.Concat(slices.Collect(maps.Values(now))...)
		for place, items := range before.secrets() {
			for _, item := range items {
				if len(now[place]) < len(items) && !slices.Contains(used, item) {
					names = append(names, item+" of "+s.Name)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lostFiles returns the files outside Git that another checkout has put into a read-only mount, and this one lacks.
func (v *Version) lostFiles(old project) (names []string) {
	if v.Project == nil {
		return nil
	}

	from, listed := inputs.Checkout{Author: v.Author, Project: v.Record.Project}, map[string]bool{}
	for _, in := range v.Project.Inputs {
		listed[in.Name] = listed[in.Name] || in.Kind == state.InputFile
	}
	for _, in := range old.release.Inputs {
		if in.Kind == state.InputFile && in.Local && !listed[in.Name] && !from.Holds(in) {
			names = append(names, in.Name)
		}
	}
	return names
}
