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

// TestEmptyResponseSetsNoTable covers a server that has just started and sends no table to a node that has no cached
// one. The pod network is already open then and must not be given a nil table.
func TestEmptyResponseSetsNoTable(t *testing.T) {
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
		Set:    func(now *state.NetTable) { t.Errorf("Set was called with table %v", now) },
	})
	if err := table.poll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if table.Heard().IsZero() {
		t.Error("Heard is zero, so the next poll would not block")
	}
}
