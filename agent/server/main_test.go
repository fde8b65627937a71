package server

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/testing/memdir"
)

func TestMain(m *testing.M) { os.Exit(memdir.Run(m)) }
