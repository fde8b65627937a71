package exec

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A machine that is too slow for the probe must not end up running its tasks without isolation.
func TestSlowProbeDoesNotWeakenIsolation(t *testing.T) {
	d, err := Open(Config{Dir: t.TempDir(), Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	if !d.mode.namespaces {
		t.Skip("this machine has no isolation to lose")
	}
	// In a PID namespace, the helper is process 1, and slow.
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
