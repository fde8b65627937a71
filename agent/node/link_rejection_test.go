package node

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/state"
)

func TestOnlyAnAcceptedNodeRetriesARejection(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(api.NewError(api.CodeForbidden, "", "not a member"))
	}))
	defer server.Close()

	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	to, err := peers.New(dial, dial, "n", func() []string { return []string{server.Listener.Addr().String()} })
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()

	l := NewLink(anyCluster{}, nil, LinkConfig{
		Peers: to, Logger: hclog.NewNullLogger(), Node: func() *state.Node { return &state.Node{} },
	})
	for _, want := range []int32{1, 5} {
		err := l.pollUntilDone(t.Context())
		if got := requests.Swap(0); !errors.Is(err, api.ErrForbidden) || got != want {
			t.Errorf("gave up after %d requests with %v, want %d and the rejection", got, err, want)
		}
		l.setHealth(t.Context(), nil)
	}
}
