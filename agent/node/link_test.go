package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

type anyCluster struct{ Identity }

func (anyCluster) ClusterID() string { return "" }
func (anyCluster) Boot() uint64      { return 1 }

// TestRegistrationsTakeTurns: none overtakes one that waits for a server, which would then undo it.
func TestRegistrationsTakeTurns(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var described atomic.Int32
		answer := make(chan struct{})
		dial := func(context.Context, string) (net.Conn, error) {
			<-answer
			return nil, net.ErrClosed
		}
		to, err := peers.New(dial, dial, "n", func() []string { return []string{"server:4647"} })
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()
		l := NewLink(anyCluster{}, nil, LinkConfig{Peers: to, Node: func() *state.Node {
			described.Add(1)
			return &state.Node{}
		}})
		var all sync.WaitGroup
		for range 2 {
			all.Go(func() { _ = l.register(t.Context()) })
		}
		synctest.Wait()
		if described.Load() != 1 {
			t.Errorf("%d are under way", described.Load())
		}
		close(answer)
		all.Wait()
		if described.Load() != 2 {
			t.Error("the second did not follow")
		}
	})
}

// TestEndingIsNoLossOfContact: only a server that fails is worth a warning.
func TestEndingIsNoLossOfContact(t *testing.T) {
	for cause, want := range map[error]bool{context.Canceled: false, errors.New("connection refused"): true} {
		var said strings.Builder
		l := NewLink(anyCluster{}, nil, LinkConfig{Logger: hclog.New(&hclog.LoggerOptions{Output: &said})})
		l.note(nil)
		l.note(fmt.Errorf("ask for orders: %w", cause))
		if got := strings.Contains(said.String(), "lost contact"); got != want {
			t.Errorf("after %v the log says %q", cause, &said)
		}
	}
}
