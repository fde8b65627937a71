package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// CSIClaim is the attachment of a volume to a node. It contains everything that releasing it needs, so it outlives the
// rows of its node and its allocations.
type CSIClaim struct {
	NodeID       string
	NodeName     string
	PluginNodeID string   // the plugin's ID for the node
	Allocs       []string // IDs of the allocations that have requested to mount it
	State        string   // a CSIClaim constant
	AccessMode   string   // with which it is attached and staged
	Index        uint64   // Raft index at which the claim was made

	PublishContext map[string]string `json:",omitempty"`
	// Forced is set by an operator's forced detach. The claim is released even if the controller cannot detach it.
	Forced  bool   `json:",omitempty"`
	Problem string `json:",omitempty"` // why the last controller call failed

	ForcedAt int64 `json:",omitempty"` // cluster time at which Forced was set, also in responses; from level 5 on
}

// States of a CSIClaim.
const (
	CSIClaimAttaching = "attaching"
	CSIClaimAttached  = "attached"
	CSIClaimDetaching = "detaching"
	// CSIClaimFenced is the state of a claim that was detached while its allocations may still run. They no longer
	// count as users of the volume, and may not mount it again.
	CSIClaimFenced = "fenced"
	// CSIClaimAbandoned is the state of the claims in CSIVolume.Abandoned.
	CSIClaimAbandoned = "abandoned"
)

// CSIUse is how an allocation uses a CSI volume.
type CSIUse struct {
	AccessMode   string
	Writes       bool
	MountOptions CSIMountOptions // of the volume block
}

// CSIUse returns how an allocation uses a volume. ok is false if its job does not request the volume.
func (s *Snapshot) CSIUse(a *Alloc, v *Volume) (use CSIUse, ok bool) {
	for _, r := range s.volumeRequests(a) {
		if s.volumeKeyOf(a, &r) != v.Key() || ok && (use.Writes || r.ReadOnly) {
			continue
		}
		use, ok = CSIUse{AccessMode: r.RemoteAccessMode(v), Writes: !r.ReadOnly}, true
		if r.MountOptions != nil {
			use.MountOptions = *r.MountOptions
		}
	}
	return use, ok
}

// ClaimAllocs returns the allocations of a claim that may still have the volume mounted.
func (s *Snapshot) ClaimAllocs(c *CSIClaim) (allocs []*Alloc) {
	for _, id := range c.Allocs {
		if a := s.Alloc(id); a != nil && s.mayRun(a) {
			allocs = append(allocs, a)
		}
	}
	return allocs
}

// csiReleased reports whether an allocation that may still be running cannot reach a CSI volume: the volume was
// detached from its node, or the node went down before the allocation claimed it.
func (s *Snapshot) csiReleased(a *Alloc, v *Volume) bool {
	if v.CSI == nil {
		return false
	}
	if c := v.CSI.Claim(a.NodeID); c != nil && slices.Contains(c.Allocs, a.ID) {
		return c.State == CSIClaimFenced
	}
	n := s.Node(a.NodeID)
	return n == nil || n.Status == NodeStatusDown
}

// CSIClaimTrouble returns why an allocation cannot claim a volume now, or "". Scheduling has checked the same access
// modes, but an allocation that was presumed lost may return, and a volume takes time to detach.
func (s *Snapshot) CSIClaimTrouble(a *Alloc, v *Volume) string {
	use, uses := s.CSIUse(a, v)
	switch n := s.Node(a.NodeID); {
	case !uses || !s.mayRun(a):
		return "the allocation does not use it"
	case !v.CSI.Usable():
		return "it is not ready"
	case n.Status == NodeStatusDown:
		return "the node is marked as down"
	case s.nodePlugin(n, v.CSI) == nil || !s.nodePlugin(n, v.CSI).Healthy:
		return "plugin " + v.CSI.PluginID + " is not healthy on the node"
	}
	return s.claimConflict(a, v, use)
}

func (s *Snapshot) claimConflict(a *Alloc, v *Volume, use CSIUse) string {
	for i := range v.CSI.Claims {
		c := &v.CSI.Claims[i]
		here := c.NodeID == a.NodeID
		switch {
		case here && c.Released():
			return "it is being detached from the node for an earlier allocation"
		case c.State == CSIClaimFenced:
			continue
		case !here && v.CSI.Attaches && c.PluginNodeID == s.nodePlugin(s.Node(a.NodeID), v.CSI).NodeID:
			// The machine has rejoined as a new node. Detaching the old claim would also detach the new one.
			return "it is still attached to node " + c.NodeName + ", for which the plugin has the same ID"
		case here && use.Writes && strings.HasSuffix(c.AccessMode, "-reader-only"):
			return "it is attached to the node read-only"
		case !here && (strings.HasPrefix(use.AccessMode, "single-node-") ||
			strings.HasPrefix(c.AccessMode, "single-node-")):
			return "it is still attached to node " + c.NodeName
		}
		for _, other := range s.ClaimAllocs(c) {
			if theirs, _ := s.CSIUse(other, v); other.ID != a.ID && use.excludes(theirs) {
				return "it allows only one writer, and is in use by " + other.nameFor(a.Namespace)
			}
		}
	}
	return ""
}

// Released reports whether the claim's allocations have lost the volume, or are about to.
func (c *CSIClaim) Released() bool { return c.State == CSIClaimDetaching || c.State == CSIClaimFenced }

// excludes reports whether two uses conflict because one of them must be the only writer.
func (u CSIUse) excludes(other CSIUse) bool {
	only := func(u CSIUse) bool { return VolumeClaim{Writes: true, Mode: u.AccessMode}.OneWriter() }
	return u.Writes && other.Writes && (only(u) || only(other))
}

// ClaimCSIVolume adds an allocation to the claim of its node, and makes that claim if there is none.
type ClaimCSIVolume struct {
	Key     string
	AllocID string
	Time    int64
}

func (c ClaimCSIVolume) info() commandInfo {
	return commandInfo{kind: "ClaimCSIVolume", level: feature.CSI, at: c.Time}
}

func (c ClaimCSIVolume) apply(t *tx) (any, error) {
	v, a := t.csiVolume(c.Key), t.next.Alloc(c.AllocID)
	if v == nil || a == nil {
		return nil, fmt.Errorf("claim a volume: the volume or the allocation: %w", ErrNotFound)
	}
	claim := v.CSI.Claim(a.NodeID)
	if claim != nil && slices.Contains(claim.Allocs, a.ID) {
		return Done{Index: t.index}, nil
	}
	if trouble := t.next.CSIClaimTrouble(a, v); trouble != "" {
		return nil, fmt.Errorf("claim volume %q: %s: %w", v.Name, trouble, ErrConflict)
	}
	if claim == nil {
		use, _ := t.next.CSIUse(a, v)
		made := CSIClaim{NodeID: a.NodeID, NodeName: a.NodeName, State: CSIClaimAttached, AccessMode: use.AccessMode,
			PluginNodeID: t.next.nodePlugin(t.next.Node(a.NodeID), v.CSI).NodeID, Index: t.index}
		if v.CSI.Attaches {
			made.State = CSIClaimAttaching
		}
		claim = v.CSI.addClaim(made)
		// Detaching an abandoned claim of the same machine would now detach this one.
		v.CSI.forgetAbandoned(func(old CSIClaim) bool { return old.PluginNodeID == made.PluginNodeID })
	}
	claim.Allocs = sortedAllocIDs(append(t.next.ClaimAllocs(claim), a))
	t.putVolume(v)
	return Done{Index: t.index}, nil
}

func (v *CSIVolume) addClaim(c CSIClaim) *CSIClaim {
	v.Claims = append(v.Claims, c)
	slices.SortFunc(v.Claims, func(a, b CSIClaim) int { return strings.Compare(a.NodeID, b.NodeID) })
	return v.Claim(c.NodeID)
}

func (v *CSIVolume) forgetAbandoned(match func(CSIClaim) bool) (found bool) {
	before := len(v.Abandoned)
	if v.Abandoned = slices.DeleteFunc(v.Abandoned, match); len(v.Abandoned) == 0 {
		v.Abandoned = nil
	}
	return len(v.Abandoned) < before
}

func sortedAllocIDs(allocs []*Alloc) (ids []string) {
	for _, a := range allocs {
		ids = append(ids, a.ID)
	}
	return sortedSet(ids)
}

// Events of a CSI claim.
const (
	CSIEventAttached = "attached" // the controller has attached the volume
	CSIEventRelease  = "release"  // the claim is no longer needed, see Snapshot.CSIClaimReleasable
	CSIEventDetached = "detached" // the controller has detached the volume, or need not; with a Problem, see Abandoned
	CSIEventFailed   = "failed"   // the controller call for the state failed
)

// AdvanceCSIClaim moves a claim to its next state. It is ignored if the claim is no longer in the given state.
type AdvanceCSIClaim struct {
	Term           uint64
	Key            string
	NodeID         string
	Index          uint64            // CSIClaim.Index
	State          string            // CSIClaim.State
	Event          string            // a CSIEvent constant
	PublishContext map[string]string `json:",omitempty"`
	Problem        string            `json:",omitempty"`
	Time           int64
}

func (c AdvanceCSIClaim) info() commandInfo {
	return commandInfo{kind: "AdvanceCSIClaim", level: feature.CSI, at: c.Time, leader: true, term: c.Term}
}

func (c AdvanceCSIClaim) apply(t *tx) (any, error) {
	v := t.csiVolume(c.Key)
	if v == nil {
		return Done{Index: t.index}, nil
	}
	switch claim := v.CSI.Claim(c.NodeID); {
	case c.State == CSIClaimAbandoned:
		c.advanceAbandoned(t, v)
	case claim == nil || claim.Index != c.Index || claim.State != c.State:
	case c.Event == CSIEventAttached && c.State == CSIClaimAttaching:
		claim.State, claim.PublishContext, claim.Problem = CSIClaimAttached, c.PublishContext, ""
		t.putVolume(v)
	case c.Event == CSIEventRelease && t.next.CSIClaimReleasable(v, claim):
		t.releaseClaim(v, claim)
	case c.Event == CSIEventDetached && c.State == CSIClaimDetaching:
		c.noteAbandoned(t, v.CSI, *claim)
		t.finishDetach(v, claim)
	case c.Event == CSIEventFailed:
		claim.Problem = truncate(c.Problem, maxTextBytes)
		t.putVolume(v)
	}
	return Done{Index: t.index}, nil
}

// noteAbandoned keeps a copy of a claim that is released although the controller has not detached it.
func (c AdvanceCSIClaim) noteAbandoned(t *tx, v *CSIVolume, claim CSIClaim) {
	if c.Problem != "" && t.next.Level() >= feature.CSIRecovery {
		claim.State, claim.Problem = CSIClaimAbandoned, truncate(c.Problem, maxTextBytes)
		claim.Allocs, claim.ForcedAt = nil, 0
		v.Abandoned = append(v.Abandoned, claim)
	}
}

func (c AdvanceCSIClaim) advanceAbandoned(t *tx, v *Volume) {
	match := func(claim CSIClaim) bool { return claim.NodeID == c.NodeID && claim.Index == c.Index }
	switch i := slices.IndexFunc(v.CSI.Abandoned, match); {
	case i < 0:
		return
	case c.Event == CSIEventDetached:
		v.CSI.forgetAbandoned(match)
	default:
		v.CSI.Abandoned[i].Problem = truncate(c.Problem, maxTextBytes)
	}
	t.putVolume(v)
}

// CSIClaimReleasable reports whether the leader may release a claim. That is so once all its allocations have unmounted
// the volume. If the controller can fence a node, it is also so once the node is down and the allocations are to be
// replaced. The nodes in another cluster's backup are never fenced, because that cluster may still be running.
func (s *Snapshot) CSIClaimReleasable(v *Volume, c *CSIClaim) bool {
	allocs, n := s.ClaimAllocs(c), s.Node(c.NodeID)
	switch {
	case c.State == CSIClaimDetaching:
		return false
	case len(allocs) == 0:
		return true
	case c.State == CSIClaimFenced || !v.CSI.Attaches || n.Status != NodeStatusDown || n.PeerAddr == "":
		return false
	}
	return !slices.ContainsFunc(allocs, func(a *Alloc) bool {
		j := s.Job(a.Namespace, a.JobID)
		awaited := j != nil && j.Blocked != nil && j.Blocked.Groups[a.TaskGroup] > 0 && !OnEveryNode(j.Type)
		return !a.TerminalDesired() && !(awaited && s.ClientStatus(a) == ClientLost)
	})
}

// releaseClaim starts to detach a volume from a node, and stops the allocations that may still be using it there.
func (t *tx) releaseClaim(v *Volume, c *CSIClaim) {
	for _, id := range c.Allocs {
		if old := t.next.Alloc(id); old != nil && old.IsToRun() {
			a := *old
			a.DesiredStatus = DesiredStop
			a.DesiredDescription = fmt.Sprintf("volume %q was detached from its node", v.Name)
			t.putAlloc(&a)
			t.markUnplanned(&a)
		}
	}

	needsController := v.CSI.Attaches && c.PluginNodeID != ""
	awaitsNode := c.ForcedAt != 0 // a node that is up first gets time to unmount it
	if c.State == CSIClaimFenced || !needsController && !awaitsNode {
		t.finishDetach(v, c)
		return
	}
	c.State, c.PublishContext, c.Problem = CSIClaimDetaching, nil, ""
	t.putVolume(v)
}

func (t *tx) finishDetach(v *Volume, c *CSIClaim) {
	nodeID := c.NodeID
	if len(t.next.ClaimAllocs(c)) > 0 {
		c.State, c.PublishContext, c.Problem = CSIClaimFenced, nil, ""
	} else {
		v.CSI.Claims = slices.DeleteFunc(v.CSI.Claims, func(c CSIClaim) bool { return c.NodeID == nodeID })
	}
	t.putVolume(v)
}

// DetachCSIVolume releases a volume from a node at an operator's request.
type DetachCSIVolume struct {
	RequestID string
	Key       string
	NodeID    string
	Force     bool `json:",omitempty"` // the operator vouches that nothing on the node writes to the volume
	Time      int64
}

func (c DetachCSIVolume) info() commandInfo {
	return commandInfo{kind: "DetachCSIVolume", level: feature.CSI, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c DetachCSIVolume) apply(t *tx) (any, error) {
	fail := func(err error) error {
		return fmt.Errorf("detach volume %q: %w", truncate(volumeName(c.Key), maxNameBytes), err)
	}
	v := t.csiVolume(c.Key)
	if v == nil {
		return nil, fail(ErrNotFound)
	}
	users := slices.DeleteFunc(t.next.VolumeUsers(v), func(a *Alloc) bool { return a.NodeID != c.NodeID })
	if err := c.check(t, v, users); err != nil {
		return nil, fail(err)
	}
	claim := v.CSI.Claim(c.NodeID)
	if claim == nil && len(users) > 0 { // they have not mounted it yet, and must never do so
		claim = v.CSI.addClaim(CSIClaim{NodeID: c.NodeID, NodeName: users[0].NodeName, Index: t.index})
	}
	if c.Force && v.CSI.forgetAbandoned(func(old CSIClaim) bool { return old.NodeID == c.NodeID }) && claim == nil {
		t.putVolume(v)
	}
	if claim != nil {
		if c.Force && claim.ForcedAt == 0 && t.next.Level() >= feature.CSIRecovery {
			claim.ForcedAt = c.Time
		}
		claim.Allocs = sortedAllocIDs(append(t.next.ClaimAllocs(claim), users...))
		claim.Forced = claim.Forced || c.Force
		t.releaseClaim(v, claim)
	}
	return Done{Index: t.index}, nil
}

func (c DetachCSIVolume) check(t *tx, v *Volume, users []*Alloc) error {
	n := t.next.Node(c.NodeID)
	for _, a := range users {
		switch {
		case c.Force && t.next.Level() >= feature.CSIRecovery && a.blockedByVolume():
		case n.Status == NodeStatusReady && (!a.TerminalDesired() || !c.Force):
			return t.checkIdle([]*Alloc{a})
		case !c.Force && (n.Status != NodeStatusDown || !v.CSI.Attaches):
			return fmt.Errorf("%w may still be writing to the volume on node %s, which is %s; once the node is "+
				"powered off, use --force: %w", mentionAlloc(a, "", ""), n.Name, n.Status, ErrConflict)
		}
	}
	return nil
}

// blockedByVolume reports whether an allocation runs no task, and waits to mount a volume or has only cleanup left.
func (a *Alloc) blockedByVolume() bool {
	tasks := a.TaskStates.Map()
	finished := len(tasks) > 0
	for _, t := range tasks {
		if t.State == TaskRunning {
			return false
		}
		finished = finished && t.State == TaskDead
	}
	return finished || a.WaitsForVolume()
}
