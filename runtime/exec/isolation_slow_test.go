package exec

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// TestSlowProbeDoesNotWeakenIsolation checks that a machine that is too slow for the probe does not run tasks without
// isolation.
func TestSlowProbeDoesNotWeakenIsolation(t *testing.T) {
	d, err := Open(Config{Dir: t.TempDir(), Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	if !d.mode.namespaces {
		t.Skip("needs namespaces")
	}
	// The helper is slow only as PID 1, that is, in a PID namespace.
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := "#!/bin/sh\n[ $$ = 1 ] && sleep 60\nexec " + self + ` "$@"` + "\n"
	d.cfg.Exe = filepath.Join(t.TempDir(), "slow")
	if err := os.WriteFile(d.cfg.Exe, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	if mode, err := d.probeIsolation(IsolationAuto, 500*time.Millisecond); !errors.Is(err, errProbeTimeout) {
		t.Errorf("got the isolation %+v and the error %v, want a timeout", mode, err)
	}
}
