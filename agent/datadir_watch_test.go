package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/auth/trust"
)

func TestReplacedDataDirIsNotWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	dir, err := OpenDataDir(path)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	keys, err := trust.Founder(dir.Identity().NodeID)
	if err != nil {
		t.Fatal(err)
	}

	exited := make(chan int, 1)
	a := &Agent{self: &self{dir: dir}, network: hostNetwork{}, log: hclog.NewNullLogger(),
		opts: Options{Exit: func(code int) { exited <- code }}}
	a.exitIfReplaced()
	defer a.Close()
	if err := errors.Join(os.Rename(path, path+".old"), os.Mkdir(path, 0o700)); err != nil {
		t.Fatal(err)
	}

	for what, err := range map[string]error{
		"identity": dir.Remember(func(id *Identity) { id.Index++ }), "keys": a.writeKeys(keys),
	} {
		if !errors.Is(err, datadir.ErrReplaced) {
			t.Errorf("writing the %s: %v", what, err)
		}
	}
	if entries, err := os.ReadDir(path); err != nil || len(entries) > 0 {
		t.Errorf("the other directory contains %v (%v)", entries, err)
	}

	select {
	case code := <-exited:
		if code == 0 {
			t.Error("systemd does not restart an agent that exits with 0")
		}
	case <-time.After(time.Minute):
		t.Error("the agent has not exited")
	}
}
