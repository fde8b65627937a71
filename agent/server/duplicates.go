package server

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// duplicateLifetime is how long a copy is reported after its last attempt to start.
const duplicateLifetime = time.Minute

// superseded reports whether a node registers from another machine than old, with a data directory that has not seen
// old's last start.
func superseded(old *state.Node, req *api.RegisterRequest) bool {
	n := req.Node
	if old == nil || n.Level < feature.DuplicateNodes || n.BootID == old.BootID {
		return false
	}

	// Behind different routers, two machines can have the same address.
	displaced := req.Again && n.Boot < old.Boot
	return displaced || n.PeerAddr != old.PeerAddr && n.Boot <= old.Boot
}

// duplicate is a machine that was refused because it has a copy of a node's data directory.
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

	d := duplicate{addr: n.PeerAddr, seen: time.Now(), Condition: state.Condition{
		Code: state.ConditionDuplicateNode, Subject: fmt.Sprintf("%.1024s", dir), Since: s.cfg.Clock().UnixNano(),
		Message: fmt.Sprintf("%.128s at %.128s has a copy of its data directory", n.Name, hostOf(n.PeerAddr)),
	}}
	if original != nil {
		d.boot = original.Boot
	}
	if old, ok := s.duplicates.Load(n.ID); ok {
		d.Since = old.(duplicate).Since
	}
	s.duplicates.Store(n.ID, d)
}

// currentDuplicates returns the current duplicates by node ID, and forgets the others.
func (s *Server) currentDuplicates() map[string]state.Condition {
	byID := map[string]state.Condition{}
	snap := s.store.Snapshot()
	for key, value := range s.duplicates.Range {
		id, d := key.(string), value.(duplicate)
		n := snap.Node(id)
		adopted := n != nil && n.Status == state.NodeStatusReady && n.PeerAddr == d.addr && n.Boot > d.boot
		if adopted || time.Since(d.seen) > duplicateLifetime {
			s.duplicates.CompareAndDelete(key, value)
			continue
		}
		byID[id] = d.Condition
	}
	return byID
}
