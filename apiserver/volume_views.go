package apiserver

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/condition"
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
		kind := v.Type()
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
	view.AwaitsData = snap.AwaitsData(e.owner.Key) && !v.Deleted
	view.CanUndoDelete = snap.CanUndoDelete(e.owner.Key)
	view.RestoreCommand = restoreAdvice(snap, e.owner, nodes)
	if describe := volumeKinds()[e.kind].describe; describe != nil {
		describe(c, snap, &view)
	}
	users := snap.VolumeUsersOn(e.owner.Key, nodes...)
	if e.row != nil && e.row.Remote() {
		users = snap.VolumeUsers(e.row)
	}
	for _, a := range users {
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
	case v.Remote():
	case v.NodeID == "" && v.Copy == nil:
		view.Status = api.VolumeFailed
	case v.NodeID == "":
		view.Status = api.VolumePending
		view.NodeName = view.MovingTo
		view.MovingTo = ""
	case v.Copy != nil:
		view.Status = api.VolumeMoving
	case v.Missing || n == nil || n.Status != state.NodeStatusReady:
		view.Status = api.VolumeUnavailable
	case v.Conversion != nil:
		view.Status = api.VolumePending
	}
	return view
}

func describePoolVolume(c *call, snap *state.Snapshot, view *api.VolumeView) {
	if live := c.s.b.Decider.LiveVolume; live != nil && !c.rt.List {
		view.Pool = live(snap.Volume(view.Key())).Pool
	}
	p := view.Pool
	r := &api.VolumeReplication{NodeNames: poolNodeNames(snap, p), Members: []api.VolumeMember{},
		FailoverText: failoverText(snap, view.Volume)}
	view.Replication, view.Status = r, poolStatus(snap, view.Volume)
	view.Schedules = snap.Schedules(&p.Policy)
	if primary := p.Primary(); primary != nil {
		view.NodeName = r.NodeNames[primary.NodeID]
	}
	if p.Move != nil {
		view.MovingTo = r.NodeNames[p.Move.To]
	}
	date := max(c.s.date().UnixNano(), snap.Date(c.s.clusterTime(snap)))
	for i := range p.Members {
		m := &p.Members[i]
		member := api.VolumeMember{NodeID: m.NodeID, NodeName: r.NodeNames[m.NodeID], Role: m.Role,
			Usable: m.Role == state.PoolReplica && snap.CopyState(view.Volume, m, c.s.clusterTime(snap)).Intact()}
		member.Status, member.Cause = memberStatus(snap, p, m)
		if member.Usable {
			r.Verified++
		}
		if member.Usable && !c.rt.List { // lists are cached, and the loss grows with time
			member.LossText = lossText(snap.ReplicaLoss(view.Volume, m, date))
		}
		r.Members = append(r.Members, member)
	}
	roles := []string{state.PoolPrimary, state.PoolReplica, state.PoolRetained, state.PoolRemoved}
	slices.SortFunc(r.Members, func(a, b api.VolumeMember) int {
		return cmp.Or(slices.Index(roles, a.Role)-slices.Index(roles, b.Role), strings.Compare(a.NodeName, b.NodeName))
	})
	if !c.rt.List && p.Created && !view.Deleted {
		r.Loss = new(snap.PoolLoss(view.Volume, date))
		r.LossText = lossText(*r.Loss)
		describeFailover(snap, view.Volume, r)
	}
}

// describeFailover adds what an operator's failover would do.
func describeFailover(snap *state.Snapshot, v *state.Volume, r *api.VolumeReplication) {
	r.FailoverTarget, r.FailsOverWith = snap.FailoverTarget(v), map[string][]string{}
	for i, m := range r.Members {
		if v.Pool.HasPrimaryImage(v.Pool.Member(m.NodeID)) {
			r.Members[i].LossText = "none of the last primary's writes"
		}
		for _, o := range snap.FailsOverWith(v, m.NodeID) {
			if o.Namespace == v.Namespace {
				r.FailsOverWith[m.NodeID] = append(r.FailsOverWith[m.NodeID], o.Name)
			}
		}
	}
}

func isReady(snap *state.Snapshot, nodeID string) bool {
	n := snap.Node(nodeID)
	return n != nil && n.Status == state.NodeStatusReady
}

// poolNodeNames returns the names of the nodes that a volume mentions. A removed node is named by its ID.
func poolNodeNames(snap *state.Snapshot, p *state.PoolVolume) map[string]string {
	var ids []string
	for _, m := range p.Members {
		ids = append(ids, m.NodeID)
	}
	if p.LastMove != nil {
		ids = append(ids, p.LastMove.From, p.LastMove.To)
	}
	if p.LastFailover != nil {
		ids = append(ids, p.LastFailover.From, p.LastFailover.To)
	}
	names := map[string]string{}
	for _, id := range ids {
		names[id] = cmp.Or(snap.Node(id), &state.Node{Name: id}).Name
	}
	return names
}

func poolStatus(snap *state.Snapshot, v *state.Volume) string {
	switch primary := v.Pool.Primary(); {
	case v.Deleted || primary == nil:
		return api.VolumeDeleting
	case !v.Pool.Created && primary.Status.Problem != "":
		return api.VolumeFailed
	case !v.Pool.Created:
		return api.VolumePending
	case !isReady(snap, primary.NodeID) || !primary.Verified() || snap.PrimaryFault(v) != "":
		return api.VolumeUnavailable
	case v.Pool.Move != nil:
		return api.VolumeMoving
	}
	return api.VolumeReady
}

func memberStatus(snap *state.Snapshot, p *state.PoolVolume, m *state.PoolMember) (string, cause.Code) {
	switch s := &m.Status; {
	case !isReady(snap, m.NodeID):
		return "node is " + cmp.Or(snap.Node(m.NodeID), &state.Node{Status: "removed"}).Status, cause.NodeDown
	case s.Missing:
		return "its data is missing", cause.DataFault
	case s.Conflict:
		return "has newer data than the cluster knows of", cause.DataFault
	case s.Problem != "":
		return "failing: " + s.Problem, cause.DataFault
	case m.Role == state.PoolRemoved:
		return "deleting its data", cause.Other
	case p.HasPrimaryImage(m):
		return "has the primary's image", cause.Other
	case m.Role == state.PoolRetained:
		return "keeps snapshots that the primary lacks", cause.Other
	case m.KeepAs != "":
		return "saving its data as snapshot " + m.KeepAs, cause.Other
	case p.ImageFound:
		return "waiting for a decision", cause.Other
	case !p.Created:
		return "creating", cause.Other
	case !m.Verified() && s.Total > 0:
		return fmt.Sprintf("syncing, %d%%", 100*s.Copied/s.Total), cause.Other
	case !m.Verified():
		return "syncing", cause.Other
	case p.Successor() != nil:
		return "another node has newer data", cause.DataFault
	case s.Mismatch:
		return "differs from the primary", cause.Other
	case m.Lagging:
		return "lagging", cause.Other
	}
	return api.VolumeReady, cause.Other
}

// lossText describes a loss, rounded up.
func lossText(loss state.PoolLoss) string {
	switch {
	case loss.Replica == "":
		return "everything: no replica is ready"
	case loss.Since == 0:
		return "unknown: the age of the replica is not known"
	}
	return fmt.Sprintf("at most %s of writes", (loss.AtMost + time.Second).Truncate(time.Second))
}

func failoverText(snap *state.Snapshot, v *state.Volume) string {
	if v.Pool.Policy.Replicas == 0 {
		return "none without replicas"
	}
	if slices.ContainsFunc(snap.PrimaryWriters(v), func(w state.VolumeWriter) bool { return !w.Alloc.Singleton }) {
		return "manual, because a group that uses the volume is not a singleton"
	}
	return fmt.Sprintf("automatic after %s for a singleton group, otherwise manual; max_loss is %s",
		v.Pool.Policy.Wait(), v.Pool.Policy.LossLimit())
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

// visibleNode returns n without the created volumes of namespaces that the caller may not see, and their conditions.
func (g *grant) visibleNode(snap *state.Snapshot, n *state.Node) *state.Node {
	if g.All() || len(n.HostVolumes)+len(n.Conditions)+len(n.CSIPlugins) == 0 {
		return n
	}
	shown := *n
	shown.HostVolumes = maps.Clone(n.HostVolumes)
	maps.DeleteFunc(shown.HostVolumes, func(key string, hostVolume state.HostVolume) bool {
		return hostVolume.Made && !g.canSeeVolume(snap.VolumeOwner(key))
	})

	shown.CSIPlugins = slices.Clone(n.CSIPlugins)
	for i := range shown.CSIPlugins {
		if p := &shown.CSIPlugins[i]; !g.canSeeJobs(p.Namespace) {
			p.Namespace = ""
		}
	}

	shown.Conditions = slices.DeleteFunc(condition.WithoutDiskUsers(n.Conditions), func(c state.Condition) bool {
		if c.Code == state.ConditionRequestsLimited {
			return !g.Allows(api.CapReadJob, c.Subject)
		}
		key := condition.VolumeOf(c)
		return key != "" && (snap.Volume(key) == nil || !g.canSeeVolume(snap.VolumeOwner(key)))
	})
	return &shown
}
