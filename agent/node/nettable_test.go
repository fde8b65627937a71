package node

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/state"
)

// TestNoTableIsNoChange: a server that has just started has nothing to say, and a node may have kept nothing. The
// network, which is open by then, must not be handed a table that is not there.
func TestNoTableIsNoChange(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	servers := func() []string { return []string{server.Listener.Addr().String()} }
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	to, err := peers.New(dial, dial, "n", servers)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	table := OpenTable(TableConfig{
		NodeID: "n", ClusterID: anyCluster{}.ClusterID, Servers: servers, Peers: to,
		Period: func() time.Duration { return time.Minute },
		Set:    func(now *state.NetTable) { t.Errorf("told of the table %v", now) },
	})
	if err := table.ask(t.Context()); err != nil {
		t.Fatal(err)
	}
	if table.Heard().IsZero() {
		t.Error("the next question would not wait either")
	}
}
