package netleader

import (
	"testing"

	"github.com/drover-io/drover/api"
)

// TestPollBeforePodNetwork checks that a node can poll before a new cluster has a pod network.
func TestPollBeforePodNetwork(t *testing.T) {
	n := New()
	n.table.Index = 3
	encode, _, _ := n.Poll(&api.NetworkRequest{})
	if data, err := encode(); err != nil || len(data) == 0 {
		t.Errorf("%d bytes, %v", len(data), err)
	}
}
