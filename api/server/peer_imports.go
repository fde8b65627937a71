package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
)

// importStatusTimeout limits how long the leader waits for the other servers to report their imports.
const importStatusTimeout = 3 * time.Second

// imports counts the authorized imports that this server is forwarding, by the ID of the node that receives them.
type imports struct {
	mu     sync.Mutex
	byNode map[string]int
}

// begin counts an import until the returned function is called.
func (i *imports) begin(nodeID string) (end func()) {
	i.add(nodeID, 1)
	return func() { i.add(nodeID, -1) }
}

func (i *imports) add(nodeID string, n int) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.byNode == nil {
		i.byNode = map[string]int{}
	}
	if i.byNode[nodeID] += n; i.byNode[nodeID] == 0 {
		delete(i.byNode, nodeID)
	}
}

func (i *imports) has(nodeID string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.byNode[nodeID] > 0
}

func importStatus(c *call) (*api.ImportStatus, error) {
	return &api.ImportStatus{InProgress: c.s.imports.has(c.id())}, nil
}

// checkAnnounce rejects an image from a worker unless a user with image:write is importing on that worker. A restored
// image that is already in the state is accepted, because it only gains a holder.
func (c *call) checkAnnounce(req *api.ImageAnnounceRequest) error {
	snap := c.s.b.State.Snapshot()
	switch {
	case snap.MayServe(req.NodeID):
		return nil
	case req.Restored && (snap.Image(req.Image.Digest) != nil || snap.MayRestoreImages(req.NodeID, c.clusterNow(snap))):
		return nil
	case !req.Restored && c.s.importsOn(c.ctx, req.NodeID):
		return nil
	}
	return api.NewError(api.CodeForbidden, "import it with sudo on a server, or after `drover login`",
		"a worker cannot add an image to the cluster: that requires %s", api.CapImageWrite)
}

// importsOn reports whether any server is forwarding an import to a node.
func (s *Server) importsOn(ctx context.Context, nodeID string) bool {
	if s.imports.has(nodeID) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, importStatusTimeout)
	defer cancel()
	var found atomic.Bool
	var wg sync.WaitGroup
	for _, p := range s.b.Cluster.RaftPeers() {
		if p.ID == s.self().NodeID {
			continue
		}
		wg.Go(func() {
			if s.importsVia(ctx, p.Address, nodeID) {
				found.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return found.Load()
}

// importsVia reports whether another server is forwarding an import to a node. It returns true for a server at feature
// level 3, which cannot report imports, so that imports keep working during an upgrade.
func (s *Server) importsVia(ctx context.Context, addr, nodeID string) bool {
	other, err := s.servers.At("http://" + addr)
	if err != nil {
		return false
	}
	got, err := other.ImportStatus(ctx, nodeID)
	if e := new(api.Error); errors.As(err, &e) {
		return e.Code == api.CodeNoRoute
	}
	return err == nil && got.InProgress
}
