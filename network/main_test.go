package network

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/network/tunnel"
)

// TestMain lets the test binary also run as the tunnel and the holder.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == tunnel.Command {
		os.Exit(tunnel.Main())
	}
	if len(os.Args) > 1 && os.Args[1] == portholder.Command {
		os.Exit(portholder.Main())
	}
	os.Exit(ownnet.Run(m))
}
