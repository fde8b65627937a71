package network

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/network/tunnel"
)

// TestMain lets the test binary also run as the tunnel.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == tunnel.Command {
		os.Exit(tunnel.Main())
	}
	os.Exit(ownnet.Run(m))
}
