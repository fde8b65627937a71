//go:build linux

package preflight

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/ownnet"
)

func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }
