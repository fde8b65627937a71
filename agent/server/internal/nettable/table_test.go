package nettable

import (
	"testing"

	"github.com/drover-io/drover/api"
)

// TestNetworkBeforeItExists: a node may ask in the moment before a new cluster has a pod network.
func TestNetworkBeforeItExists(t *testing.T) {
	n := NewNetTable()
	n.table.Index = 3
	answer, _, _ := n.Poll(&api.NetworkRequest{})
	if data, err := answer(); err != nil || len(data) == 0 {
		t.Errorf("%d bytes, %v", len(data), err)
	}
}
