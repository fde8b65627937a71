package agent

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
)

func TestRememberDoesNotWaitForAHangingDisk(t *testing.T) {
	d := openDir(t, t.TempDir())
	s := &self{dir: d, id: d.Identity()}
	temp := d.Path(datadir.NodeFile + ".tmp")
	if err := syscall.Mkfifo(temp, 0o600); err != nil { // opening it blocks until there is a reader
		t.Fatal(err)
	}

	for generation := range uint64(3) {
		if err := s.Remember(7, generation+1, "epoch"); err != nil || s.Boot() == 0 {
			t.Errorf("got %v, boot counter %d", err, s.Boot())
		}
	}

	if _, err := os.ReadFile(temp); err != nil {
		t.Fatal(err)
	}
	if s.awaitSave(time.Minute) == nil {
		t.Error("the error of the slow write was lost")
	}
}
