package poolplan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// nodeSettleTime lets the jobs that were waiting for a new node take their share of it before a restore counts on it.
const nodeSettleTime = 2 * time.Second

// largerNodeWait is how long a restored cluster waits for a node on which a unit is sure to fit, before it tries one on
// which it may. A unit cannot leave a node once one of its volumes is complete.
const largerNodeWait = 2 * time.Minute

// spaceOf returns the bytes that a restore needs. If the backup has not recorded them, it is an upper limit.
func spaceOf(r *state.VolumeRestore) int64 { return cmp.Or(r.From.Allocated, r.From.Bytes) }

// PlaceRestores returns the commands that give nodes to the restores that need one, or that record why none fits.
func (p *Planner) PlaceRestores() (cmds []state.Command) {
	units, load := restoreUnits(p.snap), map[string]int64{}
	for _, u := range units {
		if id := p.snap.RestoreTarget(u.restores[0]).NodeID; len(p.unplaced(u)) == 0 && p.takesRestores(id) {
			p.placer.Reserve(u.waiting(p.snap), id)
		}
	}

	taken := map[[2]string]bool{} // by key and node ID
	incomingMB := map[string]int64{}
	for _, r := range p.snap.VolumeRestores() {
		if r.Ended == 0 {
			taken[[2]string{r.Key, r.NodeID}] = true
		}

		target := p.snap.RestoreTarget(r)
		load[target.NodeID] += spaceOf(r)
		mayNeverFit := r.From.Allocated == 0 && r.Failing
		if r.Ended == 0 && !r.Standby && target.PoolID == "" && !mayNeverFit {
			incomingMB[target.NodeID] += max(0, spaceOf(r)-r.Copied) >> 20
		}
	}

	for _, u := range units {
		placement := restorePlacement{p, u, p.unplaced(u), taken, load, incomingMB}
		if len(placement.restores) > 0 {
			cmds = append(cmds, placement.decide()...)
		} else {
			cmds = append(cmds, placement.moveFailing()...)
		}
	}
	return cmds
}

func (p *Planner) unplaced(u *restoreUnit) []*state.VolumeRestore {
	placed := func(r *state.VolumeRestore) bool { return !p.snap.RestoreNeedsNode(r) }
	return slices.DeleteFunc(slices.Clone(u.restores), placed)
}

func (p *Planner) takesRestores(nodeID string) bool {
	n := p.snap.Node(nodeID)
	return n != nil && n.TakesWork() && !p.snap.AwaitsNode(nodeID)
}

// restorePlacement chooses the node for one unit.
type restorePlacement struct {
	*Planner
	u          *restoreUnit
	restores   []*state.VolumeRestore // those that need a node
	taken      map[[2]string]bool     // the nodes that get data of a named volume
	load       map[string]int64       // restored bytes by node
	incomingMB map[string]int64       // what restores have yet to write outside the storage pool, by node
}

// moveFailing gives a unit that keeps failing a node that it has not tried. If none fits, it is retried where it is.
func (p restorePlacement) moveFailing() []state.Command {
	stays := func(r *state.VolumeRestore) bool { return !p.snap.RestoreMayMove(r) }
	p.restores = slices.DeleteFunc(slices.Clone(p.u.restores), stays)
	if !slices.ContainsFunc(p.restores, func(r *state.VolumeRestore) bool { return r.Failing }) {
		return nil
	}

	for _, n := range p.candidates() {
		if p.lastTried(n) == 0 && len(p.rejections(n, spaceOf)) == 0 {
			return []state.Command{p.place(n)}
		}
	}
	if n := p.mayFit(); n != nil {
		return []state.Command{p.place(n)}
	}
	return nil
}

// mayFit returns the untried node with the most free space among those that fit if the volumes of unknown size consist
// of holes and hard links. The node ends a restore before its disk is full.
func (p restorePlacement) mayFit() (best *state.Node) {
	atLeast := func(r *state.VolumeRestore) int64 { return cmp.Or(r.From.Allocated, r.From.Uploaded) }
	for _, n := range p.candidates() {
		larger := best == nil || p.freeDiskMB(n) > p.freeDiskMB(best)
		if larger && p.lastTried(n) == 0 && p.freeDiskMB(n) > 0 && len(p.rejections(n, atLeast)) == 0 {
			best = n
		}
	}
	return best
}

func (p restorePlacement) rejections(n *state.Node, space func(*state.VolumeRestore) int64) []string {
	return append(p.storageRejections(n, space), p.jobRejections(n)...)
}

// lastTried is 0 for a node on which the restores have never been placed, and highest for the latest one.
func (p restorePlacement) lastTried(n *state.Node) (rank int) {
	for _, r := range p.restores {
		rank = max(rank, 1+slices.Index(r.Tried, n.ID))
	}
	return rank
}

// freeDiskMB returns the space that a node has for more files. Resources.DiskMB includes what allocations occupy.
func (p restorePlacement) freeDiskMB(n *state.Node) int64 {
	free := int64(n.Resources.DiskMB)
	if bytes, err := strconv.ParseInt(n.Attributes["unique.storage.bytesfree"], 10, 64); err == nil {
		free = min(free, bytes>>20)
	}
	return max(0, free-p.incomingMB[n.ID])
}

func (p restorePlacement) decide() (cmds []state.Command) {
	obstacle, fewest := "no node is ready and eligible", 0
	for _, n := range p.candidates() {
		switch reasons := p.rejections(n, spaceOf); {
		case len(reasons) == 0 && p.reached(n.StatusUpdatedAt+int64(nodeSettleTime)):
			return []state.Command{p.place(n)}
		case len(reasons) == 0:
			return nil
		case fewest == 0 || len(reasons) < fewest:
			fewest = len(reasons)
			obstacle = fmt.Sprintf("no node fits; the closest is %s: %.400s", n.Name, strings.Join(reasons, "; "))
		}
	}

	wait := nodeSettleTime
	if len(p.restores) > 1 && !p.restores[0].Requested {
		wait = largerNodeWait
	}
	if n := p.mayFit(); n != nil && p.reached(n.StatusUpdatedAt+int64(wait)) {
		return []state.Command{p.place(n)}
	}

	for _, r := range p.restores {
		report := state.UpdateRestore{Term: p.snap.LeadTerm(), Restore: r.Ref(), Op: state.RestoreReport,
			Problem: obstacle, Time: p.now}
		if r.Problem != report.Problem {
			cmds = append(cmds, report)
		}
	}
	return cmds
}

// candidates prefers a node that has not failed, then one that suits even the stopped jobs, then one with the name of
// the former node.
func (p restorePlacement) candidates() (nodes []*state.Node) {
	suits := map[*state.Node]bool{}
	for n := range p.snap.PresentNodes() {
		if p.takesRestores(n.ID) {
			nodes = append(nodes, n)
			suits[n] = !slices.ContainsFunc(p.u.users, func(u restoreUser) bool { return !p.admits(u, n) })
		}
	}

	former := p.nodeName(p.restores[0].From.NodeID)
	slices.SortStableFunc(nodes, func(a, b *state.Node) int {
		return cmp.Or(cmp.Compare(p.lastTried(a), p.lastTried(b)),
			order.Prefer(suits[a], suits[b]), order.Prefer(a.Name == former, b.Name == former),
			cmp.Compare(p.load[a.ID], p.load[b.ID]), cmp.Compare(p.free(b), p.free(a)))
	})
	return nodes
}

func (p restorePlacement) admits(u restoreUser, n *state.Node) bool {
	return p.placer.InScope(u.User, n.ID) && p.placer.Admits(u.User, n.ID)
}

func (p restorePlacement) place(n *state.Node) state.Command {
	cmd := state.PlaceRestores{Term: p.snap.LeadTerm(), NodeID: n.ID, Time: p.now}
	for _, r := range p.restores {
		cmd.Restores = append(cmd.Restores, r.Ref())
		p.taken[[2]string{r.Key, n.ID}] = true
		p.load[n.ID] += spaceOf(r)
	}

	pooled, diskMB := p.sizes(spaceOf)
	p.incomingMB[n.ID] += diskMB
	p.used[n.ID] += addedMB(n.ID, pooled...)
	p.placer.Reserve(p.u.waiting(p.snap), n.ID)
	return cmd
}

// sizes returns the pool volumes to create, and the size of the other volumes' files.
func (p restorePlacement) sizes(space func(*state.VolumeRestore) int64) (pooled []*state.Volume, diskMB int64) {
	for _, r := range p.restores {
		if v := p.snap.RestoredVolume(r); v != nil && v.Pool != nil {
			pooled = append(pooled, v)
		} else {
			diskMB += space(r) >> 20
		}
	}
	return pooled, diskMB
}

// storageRejections returns why a node cannot take the data.
func (p restorePlacement) storageRejections(n *state.Node, space func(*state.VolumeRestore) int64) (reasons []string) {
	if n.Attributes[state.AttrRestic] == "" {
		reasons = append(reasons, "restic is not installed")
	}

	pooled, diskMB := p.sizes(space)
	if reason := p.poolRejection(n, pooled...); len(pooled) > 0 && reason != "" {
		reasons = append(reasons, reason)
	}
	if free := p.freeDiskMB(n); diskMB > free {
		reasons = append(reasons, fmt.Sprintf("disk: requires %d MiB, %d free", diskMB, free))
	}

	for _, r := range p.restores {
		o := p.snap.VolumeOwner(r.Key)
		if p.snap.CheckVolumeNode(&state.Volume{Namespace: o.Namespace}, n.ID) != nil {
			reasons = append(reasons, "the namespace may not use its node pool")
		}

		v := p.snap.Volume(r.Key)
		hasCopy := v != nil && v.OtherCopyOn(n.ID).Undecided()
		if hasCopy || p.taken[[2]string{r.Key, n.ID}] || slices.Contains(o.Nodes, n.ID) {
			reasons = append(reasons, "it has other data under the same volume name")
		}
		if p.leavesUnit(r, n) {
			reasons = append(reasons, "another volume of the same allocation is restored on a different node")
		}
	}
	return slices.Compact(reasons)
}

// leavesUnit reports whether a volume that is restored together with r stays on another node.
func (p restorePlacement) leavesUnit(r *state.VolumeRestore, n *state.Node) bool {
	return slices.ContainsFunc(p.snap.RestoredWith(r), func(other *state.VolumeRestore) bool {
		on := p.snap.Node(p.snap.RestoreTarget(other).NodeID)
		return !slices.Contains(p.restores, other) && on != nil && on.Status != state.NodeStatusDown && on.ID != n.ID
	})
}

// jobRejections returns why the jobs that are not stopped could not use the data on a node.
func (p restorePlacement) jobRejections(n *state.Node) []string {
	reasons := p.placer.Rejections(p.u.waiting(p.snap), nil, n.ID)
	for _, u := range p.u.users {
		j := u.Job
		if len(reasons) > 0 || j.Stop || state.RunsToEnd(j.Type) && p.snap.JobStatus(j) == state.JobStatusDead {
			continue
		}

		keys := p.snap.VolumeKeysOn(j, u.Group, u.Index, n)
		switch {
		case !p.admits(u, n):
			return []string{"it does not satisfy the constraints of a job that mounts the volume"}
		case slices.ContainsFunc(u.keys, func(key string) bool { return !slices.Contains(keys, key) }):
			return []string{"a job derives the volume's name from the node, and would mount another one there"}
		case slices.ContainsFunc(keys, func(key string) bool { return p.lacks(n, key) }):
			return []string{"it lacks another volume of the same allocation"}
		}
	}
	return reasons
}

// lacks reports whether a volume is on another node and stays there.
func (p restorePlacement) lacks(n *state.Node, key string) bool {
	if slices.ContainsFunc(p.restores, func(r *state.VolumeRestore) bool { return r.Key == key }) {
		return false
	}
	if v := p.snap.Volume(key); v != nil {
		neverCreated := v.Pool != nil && !v.Pool.Created && p.snap.PrimaryFault(v) != ""
		return !v.Remote() && !neverCreated && v.NodeID != n.ID
	}

	for _, r := range p.u.restores {
		if r.Key == key && p.takesRestores(r.NodeID) {
			return r.NodeID != n.ID
		}
	}
	_, offers := n.HostVolumes[key]
	return !offers && p.snap.OffersHostVolume(key)
}

// UnusedRestoreTrouble keeps a job from creating a named volume on a node while another node has restored data of it
// that no allocation has used. It covers the jobs whose earlier allocations do not tie them to that data.
func UnusedRestoreTrouble(snap *state.Snapshot, key, nodeID string) *state.VolumeTrouble {
	for _, r := range snap.VolumeRestores() {
		if r.Key != key || !r.Complete || r.Origin == r.NodeID || snap.Node(r.Origin) == nil {
			continue
		}

		o, n := snap.VolumeOwner(key), snap.Node(r.NodeID)
		elsewhere := n != nil && !n.Removed() && slices.Contains(o.Nodes, n.ID) && !slices.Contains(o.Nodes, nodeID)
		if elsewhere && snap.Volume(key) == nil && len(snap.VolumeUsersOn(key, n.ID)) == 0 {
			return &state.VolumeTrouble{Text: fmt.Sprintf("volume %q was restored on node %s", o.Name, n.Name),
				Remedy: "let the job run on that node, or give up the data: " +
					wording.Command("volume delete", o.Namespace, o.Name)}
		}
	}
	return nil
}
