package edge

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/ownnet"
)

// TestMain lets the test binary also run as the edge.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main(os.Args[2:]))
	}
	os.Exit(ownnet.Run(m))
}
