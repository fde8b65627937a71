package server

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// singleServerTransport is the transport of a cluster with one server.
type singleServerTransport struct{ net.Listener }

func (singleServerTransport) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, net.ErrClosed
}

// slowFSM takes a second per entry and applies its next prepared command instead of the entry's data.
type slowFSM struct {
	*fsm
	commands []state.Command
}

func (f *slowFSM) Apply(entries []consensus.Committed) (results []any) {
	for _, e := range entries {
		time.Sleep(time.Second)
		results = append(results, f.store.ApplyCommand(e.Index, e.Term, f.commands[0]))
		f.commands = f.commands[1:]
	}
	return results
}

// TestTrustsWaitsForTheLog checks that a member is trusted while its join entry is committed but not yet applied, as
// happens when all servers restart and replay their logs.
func TestTrustsWaitsForTheLog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		network := simnet.New(simnet.Options{})
		defer network.Close()
		ln, err := network.Host("10.0.0.1").Listen(t.Context(), "10.0.0.1:4647")
		if err != nil {
			t.Fatal(err)
		}
		s := &Server{store: state.NewStore(), log: hclog.NewNullLogger()}
		machine := &slowFSM{fsm: &fsm{store: s.store}}
		cfg := consensus.DefaultConfig()
		cfg.NodeID, cfg.Dir, cfg.Transport = "a", t.TempDir(), singleServerTransport{ln}
		cfg.FSM = machine
		if s.raft, err = consensus.Open(cfg); err != nil {
			t.Fatal(err)
		}
		defer s.raft.Close()
		if err := s.raft.Bootstrap([]consensus.Server{{ID: "a", Addr: "10.0.0.1:4647"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // for the election
		machine.commands = []state.Command{
			state.InitCluster{ClusterID: "c", Time: 1},
			state.Lead{NodeID: "a", Time: 2},
			state.RaiseLevel{Term: s.raft.Term(), Level: state.MaxLevel},
			state.FoundTrust{Term: s.raft.Term(), Keyring: state.Keyring{Certificate: []byte("c"), Key: []byte("k")},
				Founder: state.TrustedNode{NodeID: "a", Key: "ka", Server: true}},
			state.Invite{Invitation: state.Invitation{ID: "i", SecretHash: "h", Uses: -1, TTL: time.Hour}, Time: 3},
			state.Enrol{Invitation: "i", SecretHash: "h", NodeID: "b", Key: "kb", Time: 4},
		}
		for range len(machine.commands) - 1 {
			if _, err := s.raft.Propose(t.Context(), []byte("entry")); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := s.raft.Propose(ctx, []byte("entry")); err == nil {
			t.Fatal("the last entry is already applied")
		}
		if snap := s.store.Snapshot(); !snap.Secured() || snap.TrustedNode("b") != nil {
			t.Fatal("want a secure cluster that does not have the member yet")
		}
		if !s.Trusts(trust.Identity{NodeID: "b", Key: "kb"}) {
			t.Error("a member was rejected")
		}
		if s.Trusts(trust.Identity{NodeID: "c", Key: "kc"}) {
			t.Error("a non-member was trusted")
		}
	})
}
