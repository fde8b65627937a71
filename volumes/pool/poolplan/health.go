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
	"github.com/drover-io/drover/status"
)

const (
	// maxWarnings limits the warnings about volumes, which the overview does not truncate.
	maxWarnings = 20
	// failoverNews and moveNews are how long a failover and a failed move are reported.
	failoverNews = 24 * time.Hour
	moveNews     = time.Hour
	// slowMove is how long a move may take before it is reported.
	slowMove = 5 * time.Minute
	// nearlyFullPercent is the usage from which a volume is reported.
	nearlyFullPercent = 90
)

// Findings lists what is wrong with pool volumes. Since is in cluster time.
type Findings struct{ Problems, Warnings []state.Problem }

// inspector collects the findings about one volume.
type inspector struct {
	*Planner
	out *Findings
	u   *unit
	v   *state.Volume
}

// Inspect reports the problems of storage pools, and of the pool volumes in the namespaces for which visible is true.
func (p *Planner) Inspect(visible func(namespace string) bool) (out Findings) {
	p.inspectRestores(visible, &out)
	for _, u := range p.units {
		for _, v := range u.volumes {
			if visible(v.Namespace) && !v.Deleted && !p.snap.AwaitsRestore(v.Key()) {
				inspector{p, &out, u, v}.inspect()
			}
		}
	}
	for v := range p.snap.Volumes() {
		if v.Missing && visible(v.Namespace) && !p.snap.AwaitsRestore(v.Key()) {
			inspector{Planner: p, out: &out, v: v}.reportMissingDir()
		}
		if v.Type() == state.VolumeTypeCreated && !v.Deleted && visible(v.Namespace) {
			inspector{Planner: p, out: &out, v: v}.inspectOtherCopies()
		}
	}
	for n := range p.snap.PresentNodes() {
		if n.Status == state.NodeStatusReady {
			p.inspectPool(n, &out)
		}
	}
	out.Warnings = out.Warnings[:min(len(out.Warnings), maxWarnings)]
	return out
}

func (p *Planner) inspectPool(n *state.Node, out *Findings) {
	problem := state.Problem{
		Kind: state.ProblemVolume, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
		Condition:   state.ConditionStoragePoolFailing,
		Suggestions: []state.Suggested{{Text: "List the volumes", Command: "drover volume list"}},
	}
	snapshotsMB, _ := strconv.ParseInt(n.Attributes[state.AttrStoragePoolSnapshots], 10, 64) // 0 if there are none
	switch fault := n.Attributes[state.AttrStoragePoolFault]; {
	case fault != "":
		problem.What, problem.Why = "storage pool is impaired", wording.Sentence(fault)
	case n.Resources.PoolMB == 0 && p.used[n.ID] > 0:
		problem.What = "storage pool is unavailable"
		reason := cmp.Or(n.Attributes[state.AttrNoStoragePool], "the node did not report a reason")
		problem.Why = wording.Sentence(reason)
	case p.free(n) < 0 && -p.free(n) <= snapshotsMB:
		problem.What = "snapshots take space that volumes have reserved"
		problem.Why = fmt.Sprintf("Volumes have reserved %d MiB, but manual and lost snapshots of %d MiB leave them "+
			"%d MiB. Writes may fail as the volumes change. Delete snapshots on this node, or enlarge its pool.",
			p.used[n.ID], snapshotsMB, n.Resources.PoolMB)
		out.Warnings = slices.Insert(out.Warnings, 0, problem) // Inspect drops the last ones
		return
	case p.free(n) < 0:
		problem.What = "storage pool is overcommitted"
		problem.Why = fmt.Sprintf("Volumes have reserved %d MiB, but the pool provides %d MiB. Writes fail when it is "+
			"full.", p.used[n.ID], n.Resources.PoolMB)
	default:
		return
	}
	out.Problems = append(out.Problems, problem)
}

func (i inspector) inspect() {
	if i.snap.AwaitsData(i.v.Key()) {
		i.reportAwaitedData()
		return
	}

	successor := i.v.Pool.Successor()
	if successor != nil {
		i.reportNewerData(successor)
	}
	if fault := i.snap.PrimaryFault(i.v); fault != "" && successor == nil {
		i.reportFault(fault)
	} else if fault == "" {
		i.inspectPrimary()
		i.inspectWriters()
		i.inspectMove()
		if i.v.Pool.Created {
			i.inspectReplicas()
		}
	}
	i.inspectLastFailover()
	i.inspectDamage()
	i.inspectHalt()
	i.inspectUpdateSnapshot()
}

// finding returns a problem of the volume that suggests its status command.
func (i inspector) finding(what, why string, suggestions ...state.Suggested) state.Problem {
	return state.Problem{
		Kind: state.ProblemVolume, What: what, Why: why,
		Subject:     state.Subject{Type: "volume", ID: i.v.Name, Name: i.v.Name, Namespace: i.v.Namespace},
		Suggestions: append(suggestions, i.suggest("View the volume", "status")),
	}
}

func (i inspector) problem(what, why string, suggestions ...state.Suggested) {
	i.out.Problems = append(i.out.Problems, i.finding(what, why, suggestions...))
}

func (i inspector) warn(what, why string, suggestions ...state.Suggested) {
	i.out.Warnings = append(i.out.Warnings, i.finding(what, why, suggestions...))
}

// suggest returns a volume command for the volume. verb may include flags.
func (i inspector) suggest(text, verb string) state.Suggested {
	return state.Suggested{Text: text, Command: wording.Command("volume "+verb, i.v.Namespace, i.v.Name)}
}

func (i inspector) reportFault(fault string) {
	why := wording.Sentence(fault) + " "
	var suggestions []state.Suggested
	if m := i.snap.RecoveredCopy(i.v); m != nil {
		name := i.nodeName(m.NodeID)
		why += fmt.Sprintf("Node %s has the primary's image, with all of its writes.", name)
		suggestions = append(suggestions, i.suggest("Continue with that image", "failover --to "+i.nodeArg(m.NodeID)))
	} else if i.beingRepaired() {
		why += "Its tasks restart after the repair."
	} else {
		_, outlook := i.failover(i.u)
		why += cmp.Or(outlook, "It is failing over.") + i.lastResort()
		if m := i.v.Pool.Member(i.snap.FailoverTarget(i.v)); m != nil {
			loss := i.snap.ReplicaLoss(i.v, m, i.date())
			why += " Replication is asynchronous: a failover loses " + lostWrites(loss.Since, loss.AtMost) + "."
			if other := i.leftBehind(m.NodeID); other != nil {
				why += fmt.Sprintf(" Node %s has a replica of it, but not of %s, so its job could not start there.",
					i.nodeName(m.NodeID), i.u.nameOf(other))
			} else {
				suggestions = append(suggestions,
					i.suggest("Continue on a replica now, without the latest writes", "failover"))
			}
		}
	}

	p := i.finding("volume is unavailable", why, suggestions...)
	p.NodeIDs = []string{i.v.NodeID}
	p.Since, _ = i.snap.PrimaryLost(i.v)
	i.out.Problems = append(i.out.Problems, p)
}

// nodeArg returns the argument that names a node in a command. A reinstalled node shares its name with its predecessor.
func (i inspector) nodeArg(id string) string {
	for n := range i.snap.PresentNodes() {
		if n.ID != id && n.Name == i.nodeName(id) {
			return wording.ShellQuote(id)
		}
	}
	return wording.ShellQuote(i.nodeName(id))
}

// lostWrites describes the writes after a date, which is 0 if it is unknown.
func lostWrites(since int64, atMost time.Duration) string {
	if since == 0 {
		return "the writes since the replica's last transfer, whose time is unknown"
	}
	return fmt.Sprintf("the writes after %s (at most %s)", time.Unix(0, since).UTC().Format("2006-01-02 15:04:05 UTC"),
		(atMost + time.Second - 1).Truncate(time.Second))
}

func (i inspector) inspectPrimary() {
	pool := i.v.Pool
	status, node := pool.Primary().Status, i.nodeName(i.v.NodeID)
	const grow = "Raise capacity in the job's volume block, or delete files"
	switch {
	case status.Problem != "" && !pool.Created:
		i.problem("volume cannot be created", fmt.Sprintf("Node %s: %s", node, wording.Sentence(status.Problem)))
	case status.Problem != "":
		p := i.finding("volume has an error", fmt.Sprintf("Node %s: %s", node, wording.Sentence(status.Problem)))
		p.NodeIDs = []string{i.v.NodeID}
		i.out.Problems = append(i.out.Problems, p)
	case status.GrowthRefused != "":
		i.reportRefusedGrowth(&status)
	case i.snap.GrowsOn(i.v, i.v.NodeID): // its node reports a refusal before it is full
	case status.Full:
		i.problem("volume is full", fmt.Sprintf("It has no free space or no free inodes; its capacity is %d MiB. "+
			"Writes fail. %s.", pool.CapacityMB, grow))
	case status.NearlyFull:
		i.warn("volume is nearly full", fmt.Sprintf("At least %d%% of its space for files is used; its capacity is "+
			"%d MiB. %s.", nearlyFullPercent, pool.CapacityMB, grow))
	case status.UsedMB*100 >= pool.CapacityMB*nearlyFullPercent: // it is not mounted
		i.warn("volume is nearly full", fmt.Sprintf("%d of %d MiB are used. %s.", status.UsedMB, pool.CapacityMB,
			grow))
	}
}

func (i inspector) inspectMove() {
	move, last := i.v.Pool.Move, i.v.Pool.LastMove
	if move != nil {
		if row := i.failedPreparation(); row != nil {
			i.warn("volume cannot move yet", wording.Sentence(status.DescribePreparation(i.snap, row)))
		} else if time.Duration(i.date()-move.Started) > slowMove {
			i.warn("volume is still moving", fmt.Sprintf("The move to node %s is waiting for %s.", i.nodeName(move.To),
				i.moveWaitsFor()))
		}
		return
	}
	if i.fault(i.u) != "" || i.u.moving() || !i.v.Pool.Created {
		return
	}
	if _, obstacle := i.drain(i.u); obstacle != "" {
		i.problem("volume cannot leave a draining node", fmt.Sprintf("Node %s is draining. %s", i.nodeName(i.v.NodeID),
			wording.Sentence(obstacle)))
	} else if last != nil && last.Problem != "" && last.Stopped != 0 && time.Duration(i.date()-last.Ended) < moveNews {
		i.warn("volume was not moved", fmt.Sprintf("The move to node %s ended without a loss of data: %s.",
			i.nodeName(last.To), last.Problem))
	}
}

// failedPreparation returns a preparation with an error that the volume's move waits for, or nil. It discloses none of
// another namespace.
func (i inspector) failedPreparation() *state.Preparation {
	for _, user := range i.u.users {
		if user.Alloc == nil || user.Job.Namespace != i.v.Namespace {
			continue
		}
		for _, row := range i.snap.Preparations(user.Job) {
			if row.Replaces == user.Alloc.ID && row.Status.Error != "" {
				return row
			}
		}
	}
	return nil
}

func (i inspector) moveWaitsFor() string {
	switch {
	case i.v.Pool.Sealing():
		return "the final transfer"
	case i.v.Pool.Frozen():
		return "the volume's allocations to stop"
	case caughtUp([]*state.Volume{i.v}):
		return "that node to fetch the images, the group's other allocations to become healthy, or its other volumes"
	}
	return "the target to catch up"
}

func (i inspector) inspectReplicas() {
	wanted := i.v.Pool.Policy.Replicas
	var good, syncing int
	var failures, failedNodes []string
	for _, m := range i.v.Pool.Replicas() {
		switch failure := i.replicaFailure(m); {
		case failure != "":
			failures, failedNodes = append(failures, failure), append(failedNodes, m.NodeID)
		case i.copyOn(i.v, m.NodeID) != state.CopyUsable:
			syncing++
		default:
			good++
		}
	}
	what := fmt.Sprintf("%d of %d replicas are up to date", good, wanted)
	switch {
	case good >= wanted && wanted > 0:
		i.inspectRoom()
	case good >= wanted:
	case good+syncing >= wanted:
		i.warn(what, "The first transfer to a new replica is in progress.")
	default:
		if n, obstacle := i.chooseReplica(i.u, i.v, gradeUnusable); n == nil {
			failures = append(failures, wording.Sentence("no further node can take a replica; "+obstacle))
		} else if len(failures) == 0 {
			return // one is about to be added
		}
		if good == 0 {
			failures = append(failures, "Recent data exists only on node "+i.nodeName(i.v.NodeID)+".")
		}
		p := i.finding(what, strings.Join(failures, " "))
		p.NodeIDs = failedNodes
		if len(failedNodes) == 0 {
			p.NodeIDs = i.lostPoolNodes(wanted - good - syncing)
		}
		i.out.Problems = append(i.out.Problems, p)
	}
}

// inspectRoom warns if the volume's jobs could not continue on any node that has a replica.
func (i inspector) inspectRoom() {
	if i.u.moving() || i.u.split || i.fault(i.u) != "" {
		return
	}

	why := "No node has replicas of all volumes of its allocation."
	for _, n := range i.replicaNodes(i.u) {
		reasons := i.misfit(i.u, n)
		if len(reasons) == 0 {
			return
		}
		why = fmt.Sprintf("Its jobs would not fit on node %s, which has a replica: %s. The replica moves if another "+
			"node has room for them.", n.Name, strings.Join(reasons, "; "))
	}
	i.warn("volume cannot fail over", why)
}

// lostPoolNodes returns count nodes that could have a replica if they were ready, or nil if there are fewer.
func (i inspector) lostPoolNodes(count int) (ids []string) {
	for n := range i.snap.PresentNodes() {
		if n.Status == state.NodeStatusReady || n.Resources.PoolMB < i.v.Pool.CapacityMB {
			continue
		}
		if ids = append(ids, n.ID); len(ids) == count {
			return ids
		}
	}
	return nil
}

// replicaFailure returns a sentence that says why a replica is not being kept up to date, or "".
func (i inspector) replicaFailure(m *state.PoolMember) string {
	n := i.snap.Node(m.NodeID)
	switch {
	case n == nil:
		return "The node of a replica has left the cluster."
	case n.Status != state.NodeStatusReady:
		return fmt.Sprintf("Node %s is %s.", n.Name, n.Status)
	case n.Resources.PoolMB == 0:
		return fmt.Sprintf("Node %s has lost its storage pool.", n.Name)
	case m.Status.Conflict:
		return fmt.Sprintf("Node %s does not replicate it.", n.Name)
	case m.Status.Problem != "":
		return fmt.Sprintf("Node %s: %s", n.Name, wording.Sentence(m.Status.Problem))
	case m.Lagging:
		return fmt.Sprintf("The replica on node %s is more than %s behind.", n.Name, i.v.Pool.Policy.MaxLag())
	}
	return ""
}

// reportNewerData reports the member with the most recent of the data that the cluster does not know of.
func (i inspector) reportNewerData(m *state.PoolMember) {
	name := i.nodeName(m.NodeID)
	why := "The cluster's state was probably restored from a backup. The nodes leave their data alone. "
	if m.Status.Live {
		why += fmt.Sprintf("Node %s was the last primary among the nodes that have reported.", name)
	} else {
		why += fmt.Sprintf("Node %s has only a replica, which may lack the latest writes; the last primary has not "+
			"reported.", name)
	}
	if i.copyOn(i.v, m.NodeID) == state.CopyOffline || m.Status.DiskFailed {
		why += " If it is permanently lost, fail over to another node."
	}
	if fault := i.snap.PrimaryFault(i.v); fault != "" {
		why = "The volume is unavailable: " + fault + ". " + why
	}
	i.problem("a node has newer data than the cluster knows of", why,
		i.suggest("Continue with the data on node "+name, "failover --to "+i.nodeArg(m.NodeID)))
}

// inspectLastFailover reports the writes that a failover lost.
func (i inspector) inspectLastFailover() {
	pool := i.v.Pool
	f := pool.LastFailover
	if f == nil || f.Resumed {
		return
	}
	loss, _ := f.Loss()
	why := fmt.Sprintf("It failed over from node %s to node %s, and lost %s.", i.nodeName(f.From), i.nodeName(f.To),
		lostWrites(f.LostFrom, loss))
	switch m := pool.Member(f.From); {
	case m != nil && slices.Contains(m.Status.Keeps, f.Snapshot):
		why += fmt.Sprintf(" Node %s has kept them in snapshot %s.", i.nodeName(f.From), f.Snapshot)
	case m != nil && m.KeepAs != "":
		why += fmt.Sprintf(" If node %s returns, it keeps them in snapshot %s.", i.nodeName(f.From), f.Snapshot)
	}
	if time.Duration(i.date()-f.Time) <= failoverNews {
		i.warn("volume may have lost writes in a failover", why)
	}

	if i.u.split && f.To == i.v.NodeID {
		i.problem("volume failed over without the others of its allocation", fmt.Sprintf("They may have newer data, "+
			"and its job waits until all are on one node. If node %s returns, restore snapshot %s and move the "+
			"volume back. Otherwise, restore all of them from one backup.", i.nodeName(f.From), f.Snapshot),
			i.suggest("List the snapshots", "snapshot list"))
	}
}

// leftBehind returns a volume of the unit that an operator's failover to a node would not include, or nil.
func (i inspector) leftBehind(nodeID string) *state.Volume {
	included := append(i.snap.FailsOverWith(i.v, nodeID), i.v)
	for _, v := range i.snap.PoolUnit(i.v) {
		if !slices.Contains(included, v) {
			return v
		}
	}
	return nil
}

// inspectDamage reports damage that does not keep tasks from using the volume.
func (i inspector) inspectDamage() {
	if m := i.v.Pool.Primary(); m != nil && m.Status.Repaired != "" {
		name := m.Status.Repaired
		dismiss := state.Suggested{Text: "Once you have checked the data, delete the snapshot",
			Command: wording.Command("volume snapshot delete", i.v.Namespace, i.v.Name, name)}
		i.warn("volume was repaired", fmt.Sprintf("Its file system had errors, and e2fsck may have removed files or "+
			"moved them to lost+found. Snapshot %s has the state before the repair.", name),
			i.suggest("List the snapshots", "snapshot list"), dismiss)
	}

	for _, m := range i.v.Pool.Replicas() {
		if m.Status.Mismatch {
			i.problem("a replica differs from the primary", fmt.Sprintf("Node %s or node %s has damaged blocks. "+
				"Neither was overwritten. Check both disks, and export the volume from both nodes to compare the data.",
				i.nodeName(i.v.NodeID), i.nodeName(m.NodeID)))
		}
	}
}

// beingRepaired reports whether the primary is expected to recover without losing the latest writes.
func (i inspector) beingRepaired() bool {
	m := i.v.Pool.Primary()
	return m != nil && m.Status.Damaged && !m.Status.ImageLost() && i.primaryReady(i.u)
}
