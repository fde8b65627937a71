package consensus

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// The store is closed after the transport, and Raft panics if a heartbeat with a new term cannot write to it.
func TestCloseWaitsForAHeartbeat(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := newCluster(t, nil)
		open := func(id, ip string) *transport {
			cfg, _ := cl.config(id, ip)
			tr := newTransport(cfg)
			t.Cleanup(func() { _ = tr.closeAll() })
			return tr
		}
		leader := open("n1", "10.0.0.1")
		follower := open("n2", "10.0.0.2")
		var handled atomic.Bool
		began := make(chan struct{})
		follower.SetHeartbeatHandler(func(rpc raft.RPC) {
			close(began)
			time.Sleep(time.Second)
			handled.Store(true)
			rpc.Respond(&raft.AppendEntriesResponse{}, nil)
		})
		go func() {
			beat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("10.0.0.1:4647")}, Term: 2}
			_ = leader.AppendEntries("n2", "10.0.0.2:4647", beat, new(raft.AppendEntriesResponse))
		}()
		<-began
		if err := follower.Close(); err != nil || !handled.Load() {
			t.Errorf("closed while a heartbeat was in progress: %v", err)
		}
		time.Sleep(time.Minute) // let both ends time out
	})
}
