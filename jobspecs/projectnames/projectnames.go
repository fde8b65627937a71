package projectnames

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxLabel is the length limit of a DNS label, and so of a service name.
const maxLabel = 63

var (
	notInLabel = regexp.MustCompile(`[^A-Za-z0-9]+`)
	// authAddress matches the tag of a forwardAuth middleware, up to the host in its address.
	authAddress = regexp.MustCompile(`(?i)^([^=]*\.forwardauth\.address=https?://)([^:/?]+)`)
)

// Assign returns the job as it is to be registered, and a warning for each new service that has no name of its own.
// It sets state.MetaScoped. The argument is not modified.
func Assign(snap *state.Snapshot, j *state.Job) (assigned *state.Job, warnings []string) {
	n := namer{snap: snap, job: j, written: servicesOf(j), stored: servicesOf(snap.Job(j.Namespace, j.ID))}
	names := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(n.written)) {
		if s := n.written[name]; !s.InProject() {
			warnings = append(warnings, n.joinsProject(name)...)
			continue
		}

		names[name] = n.choose(name)
		if _, known := n.stored[names[name]]; !known && names[name] != name {
			warnings = append(warnings, fmt.Sprintf("service %q is registered as %q, because job %q has that name; "+
				"on the project's networks, it is still %q", name, names[name], n.owner(name), name))
		}
	}

	if len(names) == 0 {
		return j, warnings
	}
	return n.rename(names), warnings
}

// Keep returns a job in which the services have the names and the state.MetaScoped that Assign gave them in another
// version, which is registered. The arguments are not modified.
func Keep(j, registered *state.Job) *state.Job {
	n := namer{job: j, written: servicesOf(j), stored: servicesOf(registered)}
	names := map[string]string{}
	for name, s := range n.written {
		if s.InProject() {
			names[name] = cmp.Or(n.current(name), name)
		}
	}

	if len(names) == 0 {
		return j
	}
	return n.rename(names)
}

// servicesOf returns the services of a job by name. j may be nil.
func servicesOf(j *state.Job) map[string]state.Service {
	all := map[string]state.Service{}
	if j == nil {
		return all
	}

	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
			all[s.Name] = s
		}
	}
	return all
}

// namer names the services of one job.
type namer struct {
	snap            *state.Snapshot
	job             *state.Job
	written, stored map[string]state.Service // of the submitted and of the current version
}

// candidates returns the names that a service may get: SERVICE, JOB-SERVICE and JOB-SERVICE-HASH.
func (n *namer) candidates(name string) []string {
	qualified := strings.Trim(notInLabel.ReplaceAllString(n.job.ID+"-"+name, "-"), "-")
	hashed := fmt.Sprintf("%.54s-%.4x", qualified, sha256.Sum256([]byte(n.job.ID+"/"+name)))

	if _, sibling := n.written[qualified]; sibling || len(qualified) > maxLabel {
		return []string{name, hashed}
	}
	return []string{name, qualified, hashed}
}

// current returns the name that a service has in the stored version, or "".
func (n *namer) current(name string) string {
	for _, c := range n.candidates(name) {
		if _, known := n.stored[c]; known {
			return c
		}
	}
	return ""
}

// choose returns the name that a service already has, or else the first free candidate.
func (n *namer) choose(name string) string {
	if c := n.current(name); c != "" {
		return c
	}

	candidates := n.candidates(name)
	for _, c := range candidates {
		if n.owner(c) == "" {
			return c
		}
	}
	return candidates[len(candidates)-1]
}

// owner returns the ID of another job that defines a service in any of its versions, or "".
func (n *namer) owner(name string) string {
	row := n.snap.ServiceName(n.job.Namespace, name)
	if row == nil {
		return ""
	}

	for _, id := range row.Jobs {
		if isOwn := id == n.job.ID || strings.HasPrefix(id, n.job.ID+"/"); !isOwn {
			return id
		}
	}
	return ""
}

// joinsProject warns if a new service outside any project has the name of a project's service. It keeps that name,
// because jobs may share a service on purpose.
func (n *namer) joinsProject(name string) []string {
	owner := n.owner(name)
	if _, known := n.stored[name]; known || owner == "" {
		return nil
	}

	if s := servicesOf(n.snap.Job(n.job.Namespace, owner))[name]; !s.InProject() {
		return nil
	}
	return []string{fmt.Sprintf("service %q shares its service IP with that of the Compose project %q; to keep them "+
		"apart, rename it", name, owner)}
}

// rename returns a copy of the job in which the project's services, and the references to them, have the given names.
func (n *namer) rename(names map[string]string) *state.Job {
	renamed := func(name string) string {
		if to, found := names[name]; found {
			return to
		}
		return name
	}
	renamedInTag := func(tag string) string {
		if m := authAddress.FindStringSubmatch(tag); m != nil {
			return m[1] + renamed(m[2]) + tag[len(m[0]):]
		}
		return tag
	}
	rewritten := func(services []state.Service) []state.Service {
		services = slices.Clone(services)
		for i := range services {
			s := &services[i]
			s.Name, s.Tags = renamed(s.Name), mapped(s.Tags, renamedInTag)
			n.markScoped(s)
		}
		return services
	}

	j := *n.job
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		g.Networks, g.Tasks = slices.Clone(g.Networks), slices.Clone(g.Tasks)
		for k := range g.Networks {
			g.Networks[k].AllowFrom = mapped(g.Networks[k].AllowFrom, renamed)
		}
		g.Services = rewritten(g.Services)
		for k := range g.Tasks {
			g.Tasks[k].Services = rewritten(g.Tasks[k].Services)
		}
	}
	return &j
}

// markScoped sets state.MetaScoped, unless the service was registered without it, so that jobs may rely on its name.
func (n *namer) markScoped(s *state.Service) {
	stored, known := n.stored[s.Name]
	legacy := known && stored.Meta[state.MetaScoped] == ""
	if s.InProject() && !legacy {
		s.Meta = maps.Clone(s.Meta)
		s.Meta[state.MetaScoped] = "true"
	}
}

func mapped(texts []string, f func(string) string) []string {
	out := slices.Clone(texts)
	for i := range out {
		out[i] = f(out[i])
	}
	return out
}
