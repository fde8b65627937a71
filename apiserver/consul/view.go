package consul

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/state"
)

// view is the part of a snapshot that one client sees.
type view struct {
	*snapshot
	self       *api.CatalogNode
	namespaces [][]string // sorted lists; the client sees their union
	masked     []string   // those of them in which it must not see passwords
	addresses  addressMap
	// offset is added to every index. It grows when addresses changes or the client's token gains or loses a namespace.
	offset uint64
}

// named is a service with the name under which a client sees it.
type named struct {
	*service
	name string
}

func (v *view) sees(s *service) bool { return s.Namespace == "" || v.seesNamespace(s.Namespace) }

func (v *view) seesNamespace(namespace string) bool {
	return slices.ContainsFunc(v.namespaces, func(names []string) bool {
		_, found := slices.BinarySearch(names, namespace)
		return found
	})
}

// add extends the view by a token's namespaces. Passwords stay hidden where neither it nor the view shows them.
func (v *view) add(namespaces, masked []string) {
	isShown := func(namespace string) bool {
		byView := v.seesNamespace(namespace) && !slices.Contains(v.masked, namespace)
		byToken := slices.Contains(namespaces, namespace) && !slices.Contains(masked, namespace)
		return byView || byToken
	}

	v.masked = slices.DeleteFunc(slices.Concat(v.masked, masked), isShown)
	v.namespaces = append(v.namespaces, namespaces)
}

// shown returns a visible service without the values that the client must not see.
func (v *view) shown(s *service) *service {
	if !slices.Contains(v.masked, s.Namespace) {
		return s
	}

	masked := *s
	masked.Instances = slices.Clone(s.Instances)
	for i := range masked.Instances {
		if in := &masked.Instances[i]; in.Compose {
			in.Tags, in.Meta = conceal.Tags(in.Tags), conceal.Labels(in.Meta)
		}
	}
	masked.tags = tagsOf(masked.Instances)
	return &masked
}

// compareClaims orders services with the same name: that of the default namespace, that of the agents, then the oldest.
func compareClaims(a, b *service) int {
	rank := func(s *service) int { return -slices.Index([]string{"", state.NamespaceDefault}, s.Namespace) }
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.CreateIndex, b.CreateIndex),
		strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

// assignNames names the visible services among claimants. The first keeps its name, and the others get their namespace
// as a suffix.
func (v *view) assignNames(claimants []*service) (out []named) {
	for _, s := range claimants {
		switch {
		case s.removed || !v.sees(s):
		case len(out) == 0:
			out = append(out, named{v.shown(s), s.Name})
		case s.Namespace != "":
			out = append(out, named{v.shown(s), s.Name + "." + s.Namespace})
		}
	}
	return out
}

// claimants returns the services that a name may refer to.
func (v *view) claimants(name string) []*service {
	base, _, _ := strings.Cut(name, ".")
	return v.byName[strings.ToLower(base)]
}

// lookup returns the service with a name, or nothing. As in Consul, names are not case-sensitive.
func (v *view) lookup(name string) []named {
	all := v.assignNames(v.claimants(name))
	i := slices.IndexFunc(all, func(s named) bool { return s.name == name })
	if i < 0 {
		i = slices.IndexFunc(all, func(s named) bool { return strings.EqualFold(s.name, name) })
	}
	if i < 0 {
		return nil
	}
	return all[i : i+1]
}

// all returns the visible services in a stable order.
func (v *view) all() (out []named) {
	for _, name := range slices.Sorted(maps.Keys(v.byName)) {
		out = append(out, v.assignNames(v.byName[name])...)
	}
	return out
}

// indexOf returns the index of the last change to what a name refers to.
func (v *view) indexOf(name string) uint64 {
	index := v.floor
	for _, s := range v.claimants(name) {
		if v.sees(s) {
			index = max(index, s.index)
		}
	}
	return index + v.offset
}

// indexOfAll returns the index of the last change to any visible service. With namesOnly, it counts only changes to
// their names and tags.
func (v *view) indexOfAll(namesOnly bool) uint64 {
	index := v.floor
	for _, s := range v.services {
		changed := s.index
		if namesOnly {
			changed = s.listIndex
		}
		if changed > index && v.sees(s) {
			index = changed
		}
	}
	return index + v.offset
}

// node returns the node with an ID. An allocation may outlive the row of its node.
func (v *view) node(id string) *api.CatalogNode {
	if n := v.nodes[id]; n != nil {
		return n
	}
	if id == v.self.ID {
		return v.self
	}
	return &api.CatalogNode{ID: id, Name: id, Datacenter: v.self.Datacenter}
}
