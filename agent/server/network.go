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

// followState keeps the table as the state wants it until ctx ends.
func (s *Server) followState(ctx context.Context) error {
	for {
		w := s.store.Watch(state.KeyAll())
		began := time.Now()
		wait := time.Duration(0)
		if snap := s.store.Snapshot(); s.net.Update(snap) {
			wait = nettable.BatchDelay(snap.NodeCount())
		}
		wait = max(wait, netShare*time.Since(began))
		rest := time.NewTimer(wait)
		select {
		case <-rest.C:
		case <-ctx.Done():
		}
		rest.Stop()
		select {
		case <-w.C():
		case <-ctx.Done():
			w.Stop()
			return ctx.Err()
		}
	}
}

// Network answers what a node does not know of the network, at once or when that has changed; nothing when its wait is
// over.
func (s *Server) Network(ctx context.Context, _ apiserver.Caller, req *api.NetworkRequest) ([]byte, error) {
	if err := errors.Join(s.sameCluster(req.ClusterID, "node "+req.NodeID), s.inTouch()); err != nil {
		return nil, err
	}
	until := time.Now().Add(min(max(0, req.Wait), api.MaxPollWait))
	for waited := false; ; waited = true {
		answer, changed, nodes := s.net.Poll(req)
		if answer != nil {
			if waited {
				if _, err := waitFor(ctx, req.Closing, nil, nettable.StaggerDelay(req.NodeID, nodes)); err != nil {
					return nil, err
				}
			}
			return answer()
		}
		if again, err := waitFor(ctx, req.Closing, changed, time.Until(until)); !again {
			return nil, err
		}
	}
}

// netShare limits the CPU time of followState: after each update it sleeps netShare times as long as the update took.
const netShare = 9
