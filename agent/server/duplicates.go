package server

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// duplicateLifetime is how long a copy is reported after its last attempt to start.
const duplicateLifetime = time.Minute

// superseded reports whether a node registers from another machine than old, with a data directory that has not seen
// old's last start.
func superseded(old *state.Node, req *api.RegisterRequest) bool {
	n := req.Node
	if old == nil || n.BootID == old.BootID {
		return false
	}

	// Behind different routers, two machines can have the same address.
	displaced := req.Again && n.Boot < old.Boot
	return displaced || n.PeerAddr != old.PeerAddr && n.Boot <= old.Boot
}

// checkDuplicate reports whether a machine responds at a node's address in the pod network.
func (s *Server) checkDuplicate(ctx context.Context, nodeID string) (*api.RegisterResponse, error) {
	snap := s.store.Snapshot()
	target := snap.Node(nodeID)
	var from []site.Agent
	var broken *state.Node
	if target != nil && target.PodsWork() {
		from, broken = s.podPingers(snap, target), brokenPinger(snap, target)
	}

	if len(from) == 0 && broken == nil {
		s.log.Warn("the pod network does not reach a node whose address has changed; assuming that the machine has "+
			"moved", "node_id", nodeID)
		return &api.RegisterResponse{}, nil
	}
	if len(from) == 0 {
		return nil, s.postponeCheck(target, broken.Name)
	}

	reached, tried := s.probeFrom(ctx, from, site.Probe{NodeID: nodeID, Conclusive: true}, site.PingRequestTimeout)
	if !tried {
		return nil, s.postponeCheck(target, from[0].Name)
	}
	return &api.RegisterResponse{Duplicate: reached}, nil
}

// brokenPinger returns a node that could ping another if its pod network still worked, or nil.
func brokenPinger(snap *state.Snapshot, target *state.Node) *state.Node {
	for n := range snap.Nodes() {
		eligible := n.ID != target.ID && n.Location().Public() && n.Status == state.NodeStatusReady
		if eligible && n.NetKey != "" && !canPing(n, target) {
			return n
		}
	}
	return nil
}

// postponeCheck records that a machine waits for checkDuplicate, and returns the error that makes it retry.
func (s *Server) postponeCheck(target *state.Node, pinger string) error {
	why := fmt.Sprintf("node %s cannot ping node %s in the pod network", pinger, target.Name)
	if s.voters()[target.ID] == "" { // a server does not wait
		s.storeDuplicate(target.ID, duplicate{
			boot: target.Boot, Condition: state.Condition{Code: state.ConditionCloneCheckPending, Message: why},
		})
	}
	return api.NewError(api.CodeUnavailable, "wait up to 200 s after a reboot, or repair the pod network", "%s", why)
}

// duplicate is a machine that has a copy of a node's data directory, or waits for checkDuplicate.
type duplicate struct {
	state.Condition
	addr string
	boot uint64 // the node's boot counter at that time
	seen time.Time
}

// recordDuplicate reports a machine that has a copy of a node's data directory. dir is "" if it is unknown.
func (s *Server) recordDuplicate(n *state.Node, dir string) {
	original := s.store.Snapshot().Node(n.ID)
	if original == nil && s.voters()[n.ID] == "" {
		return
	}

	machine := fmt.Sprintf("%.128s at %.128s", n.Name, hostOf(n.PeerAddr))
	if original != nil && original.PeerAddr == n.PeerAddr { // a copy inherits the public address
		machine = fmt.Sprintf("another machine that also claims %.128s (%.128s)", hostOf(n.PeerAddr), n.Name)
	}

	d := duplicate{addr: n.PeerAddr, Condition: state.Condition{
		Code: state.ConditionDuplicateNode, Subject: fmt.Sprintf("%.1024s", dir),
		Message: machine + " has a copy of its data directory",
	}}
	if original != nil {
		d.boot = original.Boot
	}
	s.storeDuplicate(n.ID, d)
}

func (s *Server) storeDuplicate(nodeID string, d duplicate) {
	d.seen, d.Since = time.Now(), s.Date().UnixNano()
	if old, ok := s.duplicates.Load(nodeID); ok && old.(duplicate).Code == d.Code {
		d.Since = old.(duplicate).Since
	}
	s.duplicates.Store(nodeID, d)
}

// currentDuplicates returns the current duplicates by node ID, and forgets the others.
func (s *Server) currentDuplicates() map[string]state.Condition {
	byID := map[string]state.Condition{}
	snap := s.store.Snapshot()
	for key, value := range s.duplicates.Range {
		id, d := key.(string), value.(duplicate)
		n := snap.Node(id)
		restarted := n != nil && n.Status == state.NodeStatusReady && n.Boot > d.boot
		accepted := restarted && (n.PeerAddr == d.addr || d.Code == state.ConditionCloneCheckPending)
		if accepted || time.Since(d.seen) > duplicateLifetime {
			s.duplicates.CompareAndDelete(key, value)
			continue
		}
		byID[id] = d.Condition
	}
	return byID
}
