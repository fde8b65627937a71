package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/pause"
)

// bootstrapInterval is how often a server without a Raft log checks whether the cluster can be bootstrapped.
const bootstrapInterval = 250 * time.Millisecond

// bootstrap creates the cluster. Once exactly bootstrap_expect servers see each other in gossip, and each confirms that
// it has no log and expects the same number, the server with the lowest ID writes the initial configuration and Raft
// replicates it. A server that sees an existing cluster does not bootstrap; that cluster's leader adds it.
func (s *Server) bootstrap(ctx context.Context) error {
	expect := s.cfg.Server.BootstrapExpect
	for lastReason := ""; ; {
		empty, err := s.logIsEmpty()
		if err != nil {
			return err
		}
		if !empty {
			return nil
		}
		servers, reason := s.initialServers(ctx, expect)
		if servers != nil {
			s.log.Info("bootstrapping the cluster", "servers", len(servers))
			if err := s.raft.Bootstrap(servers); err != nil && !errors.Is(err, consensus.ErrHasState) {
				return fmt.Errorf("bootstrap the cluster: %w", err)
			}
			return nil
		}
		if reason != lastReason {
			s.log.Info("waiting to bootstrap the cluster", "reason", reason)
			lastReason = reason
		}
		if err := pause.For(ctx, bootstrapInterval); err != nil {
			return err
		}
	}
}

// initialServers returns the initial Raft configuration if this server should write it now, and otherwise the reason to
// wait.
func (s *Server) initialServers(ctx context.Context, expect int) ([]consensus.Server, string) {
	if expect < 1 && s.cfg.Trust != nil {
		return nil, "waiting for the other servers; if all of them have lost their Raft logs, see `drover up --restore`"
	}
	if expect < 1 {
		return nil, "bootstrap_expect is not set: waiting to join a cluster"
	}
	self := consensus.Server{ID: s.cfg.NodeID, Addr: s.cfg.PeerAddr}
	all := []consensus.Server{self}
	for _, m := range s.members.AliveServers() {
		if m.Tags.ID == self.ID {
			continue
		}
		if m.Tags.Bootstrapped {
			return nil, "server " + m.Tags.Name + " already has a Raft log: waiting to join its cluster"
		}
		if err := checkAgentLevel("server "+m.Tags.Name, m.Tags.Level); err != nil {
			return nil, err.Error()
		}
		all = append(all, consensus.Server{ID: m.Tags.ID, Addr: m.Tags.PeerAddr})
	}
	if len(all) != expect {
		return nil, fmt.Sprintf("%d of %d servers found by gossip", len(all), expect)
	}
	slices.SortFunc(all, func(a, b consensus.Server) int { return strings.Compare(a.ID, b.ID) })
	if all[0].ID != self.ID {
		return nil, "server " + all[0].ID + " will bootstrap the cluster"
	}
	for _, other := range all[1:] {
		if reason := s.confirmBootstrap(ctx, other, expect); reason != "" {
			return nil, reason
		}
	}
	return all, ""
}

// confirmBootstrap asks another server to agree to bootstrap. It returns "" if it does, and otherwise the reason.
func (s *Server) confirmBootstrap(ctx context.Context, other consensus.Server, expect int) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	resp, err := s.peers.Server(other.Addr).ConfirmBootstrap(ctx, &api.BootstrapRequest{
		NodeID: s.cfg.NodeID, PeerAddr: s.cfg.PeerAddr, Expect: expect,
	})
	switch {
	case err != nil:
		return fmt.Sprintf("server %s has not confirmed: %s", other.ID, err)
	case resp.NodeID != other.ID:
		return fmt.Sprintf("server %s responds at the address of server %s", resp.NodeID, other.ID)
	case resp.HasLog:
		return fmt.Sprintf("server %s already has a Raft log: this server must join its cluster", other.ID)
	case resp.Expect != expect:
		return fmt.Sprintf("server %s expects %d servers, but this server expects %d: set bootstrap_expect to the "+
			"same number",
			other.ID, resp.Expect, expect)
	}
	return ""
}
