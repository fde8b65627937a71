package server

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/agent/server/internal/nettable"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/state"
)

// syncNetTable keeps the network table up to date with the state until ctx is canceled.
func (s *Server) syncNetTable(ctx context.Context) error {
	for {
		w := s.store.Watch(state.KeyAll())
		start := time.Now()
		wait := time.Duration(0)
		if snap := s.store.Snapshot(); s.net.Update(snap) {
			wait = nettable.BatchDelay(snap.NodeCount())
		}
		wait = max(wait, netIdleFactor*time.Since(start))
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		select {
		case <-w.C():
		case <-ctx.Done():
			w.Stop()
			return ctx.Err()
		}
	}
}

// Network returns the network table changes that a node lacks, waiting up to req.Wait for one. It returns nil if there
// is none.
func (s *Server) Network(ctx context.Context, _ apiserver.Caller, req *api.NetworkRequest) ([]byte, error) {
	if err := errors.Join(s.checkCluster(req.ClusterID, "node "+req.NodeID), s.checkLeaderContact()); err != nil {
		return nil, err
	}
	until := time.Now().Add(min(max(0, req.Wait), api.MaxPollWait))
	for waited := false; ; waited = true {
		encode, changed, nodes := s.net.Poll(req)
		if encode != nil {
			if waited {
				if _, err := waitFor(ctx, req.Closing, nil, nettable.StaggerDelay(req.NodeID, nodes)); err != nil {
					return nil, err
				}
			}
			return encode()
		}
		if retry, err := waitFor(ctx, req.Closing, changed, time.Until(until)); !retry {
			return nil, err
		}
	}
}

// netIdleFactor limits the CPU time of syncNetTable, which sleeps this many times as long as each update took.
const netIdleFactor = 9
