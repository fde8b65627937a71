package containerd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

func TestLinksFollowBinary(t *testing.T) {
	dir := t.TempDir()
	exe, link := filepath.Join(dir, "download"), shimLink(filepath.Join(dir, "containerd"))
	noError(t, os.MkdirAll(filepath.Dir(link), 0o700))
	noError(t, os.Symlink("/gone", link))
	open := func() *Driver {
		noError(t, os.WriteFile(exe, []byte("binary"), 0o755))
		d, err := Open(Config{NodeID: "n", DataDir: dir, SelfExe: exe})
		noError(t, err)
		t.Cleanup(func() { noError(t, d.Close()) })
		return d
	}
	d := open()
	check := func(want string) {
		t.Helper()
		noError(t, d.Maintain(t.Context()))
		if got, _ := os.Readlink(link); got != want || d.selfExe() != want || read(t, link) != "binary" {
			t.Errorf("the shim is %s and the binary is %s, want %s", got, d.selfExe(), want)
		}
	}

	check(exe)
	noError(t, os.Rename(exe, exe+".moved"))
	check(exe + ".moved")
	noError(t, os.Remove(exe+".moved"))
	check(d.binaryCopy())

	d = open()
	check(exe)
	if _, err := os.Stat(d.binaryCopy()); err == nil {
		t.Error("the next agent has kept the copy")
	}
}

func TestDaemonFollowsBinary(t *testing.T) {
	h := embeddedHost(t)
	exe := filepath.Join(h.dir, "drover")
	install := func() {
		noError(t, atomicfile.Write(exe, []byte(read(t, daemonBinary(t))), atomicfile.Options{Perm: 0o755}))
	}
	install()
	d := h.driver(t, "n", func(c *Config) { c.SelfExe = exe })
	task := start(t, d, h.task(t, d, "sleep"))
	daemon := d.Daemon()
	old := daemon.PID()

	stat, err := readStat(fmt.Sprintf("/proc/%d/stat", task.PID))
	noError(t, err)
	noError(t, syscall.Kill(stat.parent, syscall.SIGSTOP))
	waitfor.Until(t, "the shim has stopped", func() bool { // its threads answer until one has handled the signal
		_, state, _ := processStart(stat.parent)
		return state == 'T'
	})
	if err := d.Maintain(t.Context()); err == nil || daemon.PID() != old {
		t.Errorf("the daemon was replaced although a shim is stopped: %v", err)
	}
	noError(t, syscall.Kill(stat.parent, syscall.SIGCONT))

	noError(t, d.Maintain(t.Context()))
	current := daemon.PID()
	if !sameFile(exe, fmt.Sprintf("/proc/%d/exe", current)) {
		t.Error("the daemon runs the previous binary")
	}
	if found, err := d.List(t.Context()); err != nil || len(found) != 1 || found[0].PID != task.PID {
		t.Errorf("got %+v, %v; want the process %d", found, err, task.PID)
	}

	install()
	noError(t, os.Truncate(daemon.LogFile(), maxDaemonLog+1))
	noError(t, d.Maintain(t.Context()))
	if daemon.PID() != current {
		t.Error("the daemon was replaced before the agent")
	}
	if len(read(t, daemon.LogFile())) > maxDaemonLog {
		t.Error("the log was not rotated")
	}

	noError(t, os.Remove(exe))
	h.kill(t)
	if exit, _ := run(t, d, h.task(t, d, "exit", "3")); exit.Code != 3 {
		t.Errorf("without the binary: exit %+v", exit)
	}
}

func TestReplacementWaitsForCommands(t *testing.T) {
	h := embeddedHost(t)
	exe := filepath.Join(h.dir, "drover")
	noError(t, atomicfile.Write(exe, []byte(read(t, daemonBinary(t))), atomicfile.Options{Perm: 0o755}))
	d := h.driver(t, "n", func(c *Config) { c.SelfExe = exe })
	spec := h.task(t, d, "sleep")
	start(t, d, spec)
	old := d.Daemon().PID()

	stdin, input := io.Pipe()
	done := make(chan error, 1)
	go func() {
		_, err := d.Exec(t.Context(), spec, runtime.Command{Args: []string{"/bin/probe", "echo", "0"},
			Stdin: stdin, Stdout: io.Discard, Stderr: io.Discard})
		done <- err
	}()
	_, err := io.WriteString(input, "x")
	noError(t, err)
	if err := d.Maintain(t.Context()); err == nil || d.Daemon().PID() != old {
		t.Errorf("the daemon was replaced during a command: %v", err)
	}

	noError(t, input.Close())
	noError(t, <-done)
	noError(t, d.Maintain(t.Context()))
	if d.Daemon().PID() == old {
		t.Error("the daemon was not replaced after the command")
	}
}
