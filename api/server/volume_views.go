package server

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// volumeEntry is an existing volume of any type.
type volumeEntry struct {
	kind  string // an api.VolumeType constant
	owner *state.VolumeOwner
	row   *state.Volume // set for a created volume, and for a named volume that is being deleted
	nodes []string      // IDs of the nodes that have its data, if row is nil
}

func (e *volumeEntry) pageKey() string {
	return e.owner.Name + "\x00" + e.owner.Namespaces()[0] + "\x00" + e.kind
}

// volumeEntries returns all volumes whose names have the prefix, sorted by name and namespace.
func volumeEntries(snap *state.Snapshot, prefix string) (all []*volumeEntry) {
	for v := range snap.Volumes() {
		kind := api.VolumeTypeCreated
		if slices.ContainsFunc(v.Old, state.VolumeDir.Named) {
			kind = api.VolumeTypeNamed
		}
		all = append(all, &volumeEntry{kind: kind, owner: snap.VolumeOwner(v.Key()), row: v})
	}
	for o := range snap.VolumeOwners() {
		if len(o.Nodes) > 0 && snap.Volume(o.Key) == nil {
			all = append(all, &volumeEntry{kind: api.VolumeTypeNamed, owner: o, nodes: o.Nodes})
		}
	}
	offered := map[string][]string{}
	for n := range snap.PresentNodes() {
		for name, hostVolume := range n.HostVolumes {
			if !hostVolume.Made {
				offered[name] = append(offered[name], n.ID)
			}
		}
	}
	for name, nodes := range offered {
		all = append(all, &volumeEntry{kind: api.VolumeTypeHost, owner: snap.VolumeOwner(name), nodes: nodes})
	}
	all = slices.DeleteFunc(all, func(e *volumeEntry) bool { return !strings.HasPrefix(e.owner.Name, prefix) })
	slices.SortFunc(all, func(a, b *volumeEntry) int { return strings.Compare(a.pageKey(), b.pageKey()) })
	return all
}

// canSeeVolume reports whether the caller may read volumes in one of the namespaces that use the volume.
func (g *grant) canSeeVolume(o *state.VolumeOwner) bool {
	return slices.ContainsFunc(o.Namespaces(), func(ns string) bool { return g.Allows(api.CapVolumeRead, ns) })
}

// visibleVolumes returns the volumes that the caller may see in the request's namespace, by default in all namespaces.
func (c *call) visibleVolumes(snap *state.Snapshot, prefix string) []*volumeEntry {
	requested := cmp.Or(c.query.Get("namespace"), api.AllNamespaces)
	return slices.DeleteFunc(volumeEntries(snap, prefix), func(e *volumeEntry) bool {
		if requested == api.AllNamespaces {
			return !c.grant.canSeeVolume(e.owner)
		}
		return !slices.Contains(e.owner.Namespaces(), requested) || !c.grant.Allows(api.CapVolumeRead, requested)
	})
}

// findVolume returns the volume in the path. If the request has no namespace, it prefers the default namespace and
// otherwise requires that exactly one visible volume has the name.
func (c *call) findVolume(snap *state.Snapshot) (*volumeEntry, error) {
	found := slices.DeleteFunc(c.visibleVolumes(snap, c.id()), func(e *volumeEntry) bool {
		return e.owner.Name != c.id()
	})
	var namespaces []string
	for _, e := range found {
		if slices.Contains(e.owner.Namespaces(), api.DefaultNamespace) && !c.query.Has("namespace") {
			return e, nil
		}
		namespaces = append(namespaces, e.owner.Namespaces()[0])
	}
	switch namespaces = slices.Compact(namespaces); len(namespaces) {
	case 0:
		return nil, api.NewError(api.CodeNotFound, "list them with `drover volume list` or GET /v1/volumes",
			"volume %s not found", c.id())
	case 1:
		return found[0], nil
	}
	return nil, api.NewError(api.CodeConflict, "choose one with --namespace",
		"volume %s exists in several namespaces: %s", c.id(), strings.Join(namespaces, ", "))
}

func (c *call) volumeView(snap *state.Snapshot, e *volumeEntry) api.VolumeView {
	view, nodes := api.VolumeView{}, e.nodes
	if e.row != nil {
		view = createdView(snap, e.row)
		nodes = []string{e.row.NodeID}
	} else {
		view = nodeLocalView(snap, e)
	}
	v := *view.Volume
	v.Namespace = e.owner.Namespaces()[0]
	view.Volume = &v
	view.Type = e.kind
	view.SharedWith = e.owner.SharedWith
	view.Allocations = []api.VolumeUser{}
	view.Unclaimed = e.owner.Namespace == ""
	for _, a := range snap.VolumeUsersOn(e.owner.Key, nodes...) {
		if c.canSeeAlloc(a) {
			view.Allocations = append(view.Allocations, api.VolumeUser{
				ID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, ClientStatus: snap.ClientStatus(a),
			})
		}
	}
	return view
}

func createdView(snap *state.Snapshot, v *state.Volume) api.VolumeView {
	view := api.VolumeView{Volume: v, Status: api.VolumeReady}
	n := snap.Node(v.NodeID)
	if n != nil {
		view.NodeName = n.Name
	}
	if v.Copy != nil {
		if to := snap.Node(v.Copy.NodeID); to != nil {
			view.MovingTo = to.Name
		}
	}
	switch {
	case v.Deleted:
		view.Status = api.VolumeDeleting
	case v.NodeID == "" && v.Copy == nil:
		view.Status = api.VolumeFailed
	case v.NodeID == "":
		view.Status = api.VolumePending
		view.NodeName = view.MovingTo
		view.MovingTo = ""
	case v.Copy != nil:
		view.Status = api.VolumeMoving
	case n == nil || n.Status != state.NodeStatusReady:
		view.Status = api.VolumeUnavailable
	}
	return view
}

// nodeLocalView describes a volume that has a separate directory on each of its nodes.
func nodeLocalView(snap *state.Snapshot, e *volumeEntry) api.VolumeView {
	v := &state.Volume{Name: e.owner.Name, CreateIndex: e.owner.CreateIndex, ModifyIndex: e.owner.ModifyIndex}
	view := api.VolumeView{Volume: v, Status: api.VolumeUnavailable}
	for _, id := range e.nodes {
		n := cmp.Or(snap.Node(id), &state.Node{Name: id})
		view.NodeNames = append(view.NodeNames, n.Name)
		if n.Status == state.NodeStatusReady {
			view.Status = api.VolumeReady
		}
		if len(e.nodes) == 1 {
			v.NodeID, view.NodeName = id, n.Name
			if e.kind == api.VolumeTypeHost {
				v.Path = n.HostVolumes[e.owner.Key].Path
			}
		}
	}
	slices.Sort(view.NodeNames)
	return view
}

// visibleNode returns n without the created volumes of namespaces that the caller may not see.
func (g *grant) visibleNode(snap *state.Snapshot, n *state.Node) *state.Node {
	if g.All() || len(n.HostVolumes) == 0 {
		return n
	}
	shown := *n
	shown.HostVolumes = maps.Clone(n.HostVolumes)
	maps.DeleteFunc(shown.HostVolumes, func(key string, hostVolume state.HostVolume) bool {
		return hostVolume.Made && !g.canSeeVolume(snap.VolumeOwner(key))
	})
	return &shown
}
