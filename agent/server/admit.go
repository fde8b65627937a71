package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// admitInterval is how often a server without a Raft log asks to join.
const admitInterval = 250 * time.Millisecond

// admit keeps a server without a Raft log out of Raft until it is known not to be a former voter, which may have cast
// votes and acknowledged entries that it has forgotten. If a cluster exists, its leader removes the old voter with this
// ID or address and adds the server again. Otherwise the server bootstraps a cluster with the others; see bootstrap.
func (s *Server) admit(ctx context.Context) error {
	for {
		select {
		case <-s.admitted:
			return nil
		default:
		}
		servers, exists := s.members.AliveServers(), false
		for _, m := range servers {
			exists = exists || m.Tags.Bootstrapped
		}
		expect := s.cfg.Server.BootstrapExpect
		switch {
		case exists:
			if err := s.requestJoin(ctx); err == nil {
				s.log.Info("joined the cluster as a non-voter until caught up")
				s.markAdmitted()
				return nil
			} else if ctx.Err() == nil {
				s.log.Debug("not yet added to the cluster", "error", err)
			}
		case expect > 0 && len(servers) >= expect:
			s.markAdmitted() // no server has a log, so bootstrap a new cluster
			return nil
		}
		if err := pause.For(ctx, admitInterval); err != nil {
			return err
		}
	}
}

// requestJoin asks the leader, through any other server, to add this server.
func (s *Server) requestJoin(ctx context.Context) error {
	return s.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		if peer.Addr() == "http://"+s.cfg.PeerAddr {
			return api.ErrNotLeader // skip this server
		}
		_, err := peer.JoinRaft(ctx, &api.JoinRequest{
			NodeID: s.cfg.NodeID, Name: s.cfg.Name, PeerAddr: s.cfg.PeerAddr, ClusterID: s.agent.ClusterID(),
			Level:   state.MaxLevel,
			Version: s.cfg.Version, Wiped: true,
		})
		return err
	})
}
