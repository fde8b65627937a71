package origin

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Idle returns the record of a NetworkPolicy that selects no workload of the input. The jobs that are applied with it
// keep it, so that a later workload cannot escape it.
func Idle(policy state.OriginObject) state.OriginObject {
	return state.OriginObject{Name: policy.Name, Via: policy.Name, Selector: policy.Selector}
}

func isIdle(o state.OriginObject) bool { return o.Via != "" && hasKind(o.Name, "NetworkPolicy") }

// keepRecords gives an applied job the idle policies and the labels of the Namespace, if the input lacks them.
func (c *checker) keepRecords(j *job) {
	old := j.stored.Origin
	for _, o := range old.Objects {
		if isIdle(o) && c.lacks(o.Name) && !c.Prune && j.objects[o.Name].Name == "" {
			j.Origin.Objects, j.objects[o.Name] = append(j.Origin.Objects, o), o
		}
	}

	if c.lacks(Name("", "Namespace", j.Namespace)) && j.Origin.Labels != nil {
		labels := maps.Clone(old.Labels)
		maps.DeleteFunc(labels, func(key, _ string) bool { return !strings.HasPrefix(key, NamespaceLabel) })
		maps.Copy(j.Origin.Labels, labels)
	}
}

// keepAdmissions preserves what policies admit between an applied job and those outside the input, of which its
// conversion knew nothing.
func (c *checker) keepAdmissions(j *job) {
	old := j.stored
	if len(j.TaskGroups) != 1 || len(old.TaskGroups) != 1 {
		return
	}

	samePeers := j.hasPolicy && reflect.DeepEqual(j.Origin.Peers, old.Origin.Peers)
	clients, identities := map[string]bool{}, map[string]bool{}
	for _, other := range c.others {
		namespace := Name("", "Namespace", other.Namespace)
		sameLabels := j.objects[namespace].Digest == old.objects[namespace].Digest
		if samePeers && sameLabels && c.admission(j, other).selected && c.spend(len(old.callers)) {
			for _, name := range old.callers {
				clients[name] = clients[name] || other.services[name] != nil
			}
		}
		if c.admission(other, j).selected {
			for _, name := range other.callers {
				identities[name] = j.services[name] == nil
			}
		}
	}

	j.keepClients(clients)
	j.keepIdentities(identities)
	j.access = accessOf(j.Job)
}

// keepClients restores the entries of allow_from for some services.
func (j *job) keepClients(services map[string]bool) {
	g, before := &j.TaskGroups[0], j.stored.TaskGroups[0].AllowFrom()
	for _, entry := range before {
		namespace, name, qualified := strings.Cut(entry, "/")
		if !qualified {
			namespace, name = j.Namespace, entry
		}
		if services[Name(namespace, "Service", name)] {
			others := slices.DeleteFunc(g.AllowFrom(), func(e string) bool { return e == "none" })
			g.Networks[0].AllowFrom = appendNew(others, entry)
		}
	}

	// Another order would create a version.
	if slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(g.AllowFrom()))) {
		copy(g.AllowFrom(), before)
	}
}

// keepIdentities restores some of the services that the converter has added for network policies.
func (j *job) keepIdentities(services map[string]bool) {
	g := &j.TaskGroups[0]
	for _, s := range j.stored.TaskGroups[0].Services {
		if services[Name(j.Namespace, "Service", s.Name)] && isIdentity(&s) && fits(s.Selector, g.Pod) {
			g.Services = append(g.Services, s)
		}
	}
}

func isIdentity(s *state.Service) bool { return s.PortLabel == "" && !s.Headless && len(s.Tags) == 0 }

// fits reports whether a group with a pod block has the labels of a selector. Either may be nil.
func fits(s *state.ServiceSelector, pod *state.Pod) bool {
	if s == nil || pod == nil {
		return s == nil
	}
	for key, want := range s.Labels {
		if value, found := pod.Labels[key]; !found || value != want {
			return false
		}
	}
	return true
}
