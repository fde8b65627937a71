package poolplan

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// replicaGrace is how long a replica may be down or fail before another node gets a replica. It covers a quick reboot.
const replicaGrace = 30 * time.Second

// slowGrace is how long a replica may lag without an error. A replacement would compete with it for bandwidth.
const slowGrace = time.Hour

// Grades of a node as the place of a replica, best first.
const (
	gradeSuitable = iota // the volume's jobs could run there
	gradeFull            // they could if it had room
	gradeBackup          // it protects the data, but the jobs could not fail over to it
	gradeApart           // it lacks other volumes of the unit
	gradeFailing         // its transfers fail
	gradeUnusable
)

// tendReplicas adds a missing or better replica of a volume whose primary is available, or releases a surplus one.
func (p *Planner) tendReplicas(u *unit, v *state.Volume) *state.ChangePoolVolumes {
	replicas := p.rankReplicas(u, v)
	wanted := v.Pool.Policy.Replicas
	kept := replicas[:min(wanted, len(replicas))]
	worst := gradeSuitable
	if len(kept) < wanted {
		worst = gradeUnusable
	} else if wanted > 0 {
		worst = p.gradeReplica(u, v, kept[wanted-1])
	}

	// If the replacements fail as well, the cause is probably the primary, and more transfers would only burden it.
	failing := slices.DeleteFunc(slices.Clone(replicas), func(m *state.PoolMember) bool {
		return p.gradeReplica(u, v, m) != gradeFailing
	})
	if worst > gradeSuitable && len(failing) <= 2*wanted {
		if n, _ := p.chooseReplica(u, v, worst); n != nil {
			p.used[n.ID] += addedMB(n.ID, v)
			return p.command(state.PoolAddReplica, n.ID, "", v)
		}
	}
	if !v.Pool.Current(v.Pool.Primary()) {
		return nil
	}

	for i := range v.Pool.Members {
		m := &v.Pool.Members[i]
		if slices.Contains(kept, m) || !p.releases(v, m) {
			continue
		}
		// A failing replica stays for as long as its node could be chosen again.
		fails := slices.Contains(failing, m)
		if fails && p.gradeNode(u, v, p.snap.Node(m.NodeID)) < worst {
			continue
		}
		if !m.HasData() && !fails || p.makeUpFor(u, v, kept, m) {
			return p.command(state.PoolRelease, m.NodeID, "", v)
		}
	}
	return nil
}

// makeUpFor reports whether the kept replicas of a volume protect it, and its unit, without another member.
func (p *Planner) makeUpFor(u *unit, v *state.Volume, kept []*state.PoolMember, other *state.PoolMember) bool {
	unusable := func(m *state.PoolMember) bool { return !m.Confirmed() || p.copyOn(v, m.NodeID) != state.CopyUsable }
	if len(kept) < v.Pool.Policy.Replicas || slices.ContainsFunc(kept, unusable) {
		return false
	}

	hasUnit := func(m *state.PoolMember) bool {
		return u.all(func(o *state.Volume) bool {
			replica := o.Pool.Member(m.NodeID)
			return o.Pool.Policy.Replicas == 0 || replica != nil && replica.Verified()
		})
	}
	return len(kept) == 0 || !hasUnit(other) || slices.ContainsFunc(kept, hasUnit)
}

// releases reports whether releasing a member that the policy does not need would change its role. A former primary
// remains a replica until it has returned, and so does a replica that may be better than the primary.
func (p *Planner) releases(v *state.Volume, m *state.PoolMember) bool {
	if m.Role == state.PoolRetained {
		return m.Confirmed() && !m.HasUniqueData() && len(p.snap.VolumeUsersOn(v.Key(), m.NodeID)) == 0
	}
	return m.Role == state.PoolReplica && m.KeepAs == "" && !m.Status.Mismatch
}

// rankReplicas returns the replicas of a volume, most valuable first. A node that has to keep snapshots anyway is
// preferred to one that could be emptied, unless it has fewer of the unit's volumes.
func (p *Planner) rankReplicas(u *unit, v *state.Volume) []*state.PoolMember {
	replicas := v.Pool.Replicas()
	slices.SortStableFunc(replicas, func(a, b *state.PoolMember) int {
		return cmp.Or(
			cmp.Compare(p.gradeReplica(u, v, a), p.gradeReplica(u, v, b)),
			order.Prefer(a.Status.Problem == "", b.Status.Problem == ""),
			cmp.Compare(companions(u, b.NodeID), companions(u, a.NodeID)),
			order.Prefer(a.HasUniqueData(), b.HasUniqueData()),
			order.Prefer(a.Verified(), b.Verified()),
			cmp.Compare(p.overlap(v, a.NodeID), p.overlap(v, b.NodeID)),
		)
	})
	return replicas
}

func (p *Planner) gradeReplica(u *unit, v *state.Volume, m *state.PoolMember) int {
	n := p.snap.Node(m.NodeID)
	switch {
	case n == nil || n.Removed() || m.Status.Conflict || n.Resources.PoolMB == 0 || p.failedDisks[n.ID]:
		return gradeUnusable
	case n.Status == state.NodeStatusDown && (!m.Verified() || p.reached(n.StatusUpdatedAt+int64(replicaGrace))):
		return gradeUnusable
	case n.Eligibility != state.NodeEligible:
		return gradeUnusable
	case u.any(func(o *state.Volume) bool { return p.keepsFailing(o, n.ID) }):
		return gradeFailing
	}
	return p.gradeNode(u, v, n)
}

// keepsFailing reports whether a node has been without a usable replica of a volume for too long to wait for it.
func (p *Planner) keepsFailing(v *state.Volume, nodeID string) bool {
	m := v.Pool.Member(nodeID)
	switch {
	case m == nil || m.Role != state.PoolReplica:
		return false
	case m.Status.Problem == "":
		return m.Lagging && m.AsOf != 0 && p.reachedDate(m.AsOf+int64(v.Pool.Policy.MaxLag()+slowGrace))
	}
	return (m.Lagging || p.copyOn(v, nodeID) == state.CopyFailed) && p.reachedDate(m.FailingSince+int64(replicaGrace))
}

func (p *Planner) gradeNode(u *unit, v *state.Volume, n *state.Node) int {
	lead := u.lead()
	switch m := lead.Pool.Member(n.ID); {
	case !p.inScope(u, n):
		return gradeUnusable
	case v != lead && (m == nil || m.Role != state.PoolReplica):
		return gradeApart
	case slices.ContainsFunc(u.groups(), func(user User) bool { return !p.placer.Admits(user, n.ID) }):
		return gradeBackup
	case n.Status == state.NodeStatusReady && len(p.misfit(u, n)) > 0:
		return gradeFull
	}
	return gradeSuitable
}

// lead returns the volume whose replicas those of the unit's other volumes follow: the first with the fewest, if any.
func (u *unit) lead() *state.Volume {
	return slices.MinFunc(u.volumes, func(a, b *state.Volume) int {
		x, y := a.Pool.Policy.Replicas, b.Pool.Policy.Replicas
		return cmp.Or(order.Prefer(x > 0, y > 0), cmp.Compare(x, y))
	})
}

// misfit is like rejections, but asks the scheduler only once for each node.
func (p *Planner) misfit(u *unit, n *state.Node) []string {
	if u.misfits == nil {
		u.misfits = map[string][]string{}
	}
	if _, known := u.misfits[n.ID]; !known {
		u.misfits[n.ID] = p.rejections(u, n)
	}
	return u.misfits[n.ID]
}

// inScope reports whether a node may hold a unit's data: it is in the node pool and the datacenters of all its jobs or,
// without jobs, already a member or in the node pool of the primary. Replicas follow a primary that has moved into
// the node pools of its namespace.
func (p *Planner) inScope(u *unit, n *state.Node) bool {
	if len(u.users) > 0 {
		return !slices.ContainsFunc(u.groups(), func(user User) bool { return !p.placer.InScope(user, n.ID) })
	}

	allowed := func(nodeID string) bool { return p.snap.CheckVolumeNode(u.volumes[0], nodeID) == nil }
	if !allowed(n.ID) && allowed(u.nodeID()) {
		return false
	}

	primary := p.snap.Node(u.nodeID())
	return u.volumes[0].Pool.Member(n.ID) != nil ||
		primary != nil && state.PoolOf(primary.NodePool) == state.PoolOf(n.NodePool)
}

// replicaSite is a node that could get a replica.
type replicaSite struct {
	node                       *state.Node
	grade, companions, overlap int
	member, holdsUnit          bool
}

func (a replicaSite) compare(b replicaSite) int {
	return cmp.Or(cmp.Compare(a.grade, b.grade), cmp.Compare(b.companions, a.companions),
		order.Prefer(a.holdsUnit, b.holdsUnit), cmp.Compare(a.overlap, b.overlap), order.Prefer(a.member, b.member))
}

// chooseReplica returns the best node with a grade better than the given one for another replica of a volume. If there
// is none, it returns the reason for one of the nodes.
func (p *Planner) chooseReplica(u *unit, v *state.Volume, worst int) (best *state.Node, obstacle string) {
	var sites []replicaSite
	obstacle = "no other node is in its node pool and datacenters"
	for n := range p.snap.PresentNodes() {
		m := v.Pool.Member(n.ID)
		if m != nil && m.Active() || !p.inScope(u, n) {
			continue
		}
		if reason := p.poolRejection(n, v); reason != "" {
			obstacle = "node " + n.Name + ": " + reason
		} else if m != nil && m.Status.Problem != "" {
			obstacle = "node " + n.Name + ": " + m.Status.Problem
		} else if grade := p.gradeNode(u, v, n); grade < worst {
			sites = append(sites, replicaSite{node: n, grade: grade, companions: companions(u, n.ID),
				overlap: p.overlap(v, n.ID), member: m != nil && m.HasData(),
				holdsUnit: p.poolRejection(n, u.volumes...) == ""})
		}
	}
	if len(sites) == 0 {
		return nil, obstacle
	}
	slices.SortStableFunc(sites, func(a, b replicaSite) int {
		return cmp.Or(a.compare(b), cmp.Compare(p.free(b.node), p.free(a.node)))
	})
	return sites[0].node, ""
}

// companions returns how many volumes of a unit have a replica on a node.
func companions(u *unit, nodeID string) int {
	return len(u.where(func(v *state.Volume) bool {
		m := v.Pool.Member(nodeID)
		return m != nil && m.Role == state.PoolReplica
	}))
}

// overlap scores how many failure domains a node shares with the primary and the other replicas of a volume: its
// datacenter, and the zone and rack in its metadata. A larger domain weighs more than all smaller ones.
func (p *Planner) overlap(v *state.Volume, nodeID string) (score int) {
	n := p.snap.Node(nodeID)
	for _, m := range v.Pool.Members {
		o := p.snap.Node(m.NodeID)
		if n == nil || o == nil || o == n || !m.Active() || !o.TakesWork() && m.NodeID != v.NodeID ||
			o.Datacenter != n.Datacenter {
			continue
		}
		score += 100
		if o.Meta["zone"] == n.Meta["zone"] {
			score += 10
			if o.Meta["rack"] == n.Meta["rack"] {
				score++
			}
		}
	}
	return score
}

// replacesReplica reports whether a volume has a replica on a node, and a replacement for it is possible or under way.
func (p *Planner) replacesReplica(u *unit, v *state.Volume, nodeID string) bool {
	if m := v.Pool.Member(nodeID); m == nil || m.Role != state.PoolReplica {
		return false
	}
	return u.moving() || !v.Pool.Primary().Confirmed() || p.tendReplicas(u, v) != nil ||
		slices.ContainsFunc(v.Pool.Replicas(), func(m *state.PoolMember) bool {
			return p.gradeReplica(u, v, m) != gradeUnusable && !v.Pool.Current(m) && m.Status.Problem == ""
		})
}
