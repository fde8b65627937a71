package node

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"uuid"
)

func TestAllocInArgs(t *testing.T) {
	id := uuid.New().String()
	for line, want := range map[string]string{
		"drover exec-init ID_web":                                                     id,
		"drover drover-log-copy /data/allocs/ID/logs/web.stdout":                      id,
		"drover -namespace drover -id ID-web -address /run/drover/0a/containerd.sock": id,
		"shim -namespace drover -id ID-web -address /run/containerd/containerd.sock":  "",
		"drover exec-init probe":                                                      "",
		"drover logs ID":                                                              "",
	} {
		if got := allocInArgs(strings.Fields(strings.ReplaceAll(line, "ID", id))); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestOutdatedHelpers(t *testing.T) {
	id := uuid.New().String()
	cmd := exec.Command("sh", roleInit, id)
	cmd.Dir = t.TempDir()
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	err := os.WriteFile(filepath.Join(cmd.Dir, roleInit), []byte("echo; read line; exit 0"), 0o600)
	if err := errors.Join(inErr, outErr, err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	_, err = output.Read(make([]byte, 1))

	var o outdatedHelpers
	o.find()
	if got := o.allocs(); err != nil || !strings.Contains(got, id[:8]) {
		t.Errorf("got %q, %v; want %.8s", got, err, id)
	}

	err = errors.Join(input.Close(), cmd.Wait())
	if got := o.allocs(); err != nil || strings.Contains(got, id[:8]) {
		t.Errorf("after the exit of %.8s: got %q, %v", id, got, err)
	}
}
