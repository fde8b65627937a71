package pool

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/fsfreeze"
)

var unit = []string{"log", "data"}

func TestBusyVolumesAreCapturedAtOneInstant(t *testing.T) {
	p := realPool(t, minImageSize)
	var files []*os.File
	for _, id := range unit {
		f, err := os.Create(filepath.Join(p.create(id, 32<<20), "n"))
		check(t, err)
		defer f.Close()
		files = append(files, f)
	}

	var stop atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop.Store(true)
	writer.Go(func() {
		for i := 0; !stop.Load(); i++ {
			_, err := files[i%2].WriteString("x")
			if err := errors.Join(err, files[i%2].Sync()); err != nil {
				t.Error(err)
				return
			}
		}
	})

	for range 10 {
		all, err := p.CheckpointAll(t.Context(), unit)
		check(t, err)
		var sizes [2]int64
		for i, id := range unit {
			root, err := p.MountSnapshot(t.Context(), id, all[i].Name, "test")
			check(t, err)
			info, err := os.Stat(filepath.Join(root, "n"))
			check(t, errors.Join(err, p.UnmountSnapshot(t.Context(), id, "test")))
			sizes[i] = info.Size()
		}
		if ahead := sizes[0] - sizes[1]; ahead != 0 && ahead != 1 {
			t.Fatalf("the log has %d records and the data %d", sizes[0], sizes[1])
		}
	}

	for range 5 {
		roots, err := p.MountAll(t.Context(), unit, "test")
		check(t, err)
		var sizes [2]int64
		for i, id := range unit {
			info, err := os.Stat(filepath.Join(roots[i], "n"))
			check(t, errors.Join(err, p.UnmountSnapshot(t.Context(), id, "test")))
			sizes[i] = info.Size()
		}
		if ahead := sizes[0] - sizes[1]; ahead != 0 && ahead != 1 {
			t.Fatalf("the mounted log has %d records and the data %d", sizes[0], sizes[1])
		}
	}

	stop.Store(true)
	writer.Wait()
	first, err := p.CheckpointAll(t.Context(), unit)
	check(t, err)
	second, err := p.CheckpointAll(t.Context(), unit)
	if err != nil || first[0].ID != second[0].ID || first[1].ID != second[1].ID {
		t.Errorf("idle volumes got the checkpoints %v and %v (%v)", first, second, err)
	}
}

// A write to a file system that stays frozen would hang the test.
func TestWritesResume(t *testing.T) {
	const env = "DROVER_TEST_DIE_WHILE_FROZEN"
	if dir := os.Getenv(env); dir != "" {
		check(t, fsfreeze.Do([]string{dir}, time.Hour, func() error { return unix.Kill(os.Getpid(), unix.SIGKILL) }))
	}
	p := realPool(t, minImageSize)
	root := p.create(vol, 32<<20)
	wantWritable := func(when string) {
		rescue := time.AfterFunc(20*time.Second, func() { _ = fsfreeze.Thaw(root) })
		write(t, root, "file", when)
		if !rescue.Stop() {
			t.Errorf("the volume stays frozen %s", when)
		}
	}

	cmd := exec.Command("/proc/self/exe", "-test.run=^TestWritesResume$")
	cmd.Env = append(os.Environ(), env+"="+root)
	if err := cmd.Run(); !strings.Contains(fmt.Sprint(err), "killed") {
		t.Fatalf("the process ended with %v", err)
	}
	wantWritable("after the agent was killed")

	err := fsfreeze.Do([]string{root}, time.Second, func() error {
		wantWritable("while the agent hangs")
		return nil
	})
	if err == nil {
		t.Error("a pause that ended early was reported as successful")
	}

	err = fsfreeze.Do([]string{root}, time.Hour, func() error {
		p.restart()
		p.volume(vol)
		wantWritable("after the next agent has started")
		return nil
	})
	if err == nil {
		t.Error("a pause that another process ended was reported as successful")
	}
}

func TestCommitIsAtomic(t *testing.T) {
	from := simulatedPool(t)
	write(t, from.create(vol, MinCapacity), "file", "new")
	source := &link{from: from, snapshot: from.checkpoint().Name}

	p := simulatedPool(t)
	var staged []*Staged
	for _, id := range unit {
		s, err := p.Stage(t.Context(), id, source.source, PullOptions{})
		check(t, err)
		defer s.Close()
		s.Record, staged = []byte("new"), append(staged, s)
	}

	outcomes := map[string]bool{}
	p.step = func(string) { // opens what a crash would leave
		after := simulatedPool(t)
		check(t, exec.Command("cp", "-a", p.cfg.Dir, after.cfg.Dir).Run())
		var outcome string
		for _, id := range unit {
			record, err := after.Record(t.Context(), id)
			check(t, err)
			outcome += fmt.Sprintf("%d%s ", len(after.volume(id).Snapshots), record)
		}
		outcomes[outcome] = true
	}
	check(t, p.Commit(t.Context(), staged...))
	if len(outcomes) != 2 || !outcomes["0 0 "] || !outcomes["1new 1new "] {
		t.Errorf("crashes leave %v", outcomes)
	}
}

// This is what `systemctl kill --signal KILL` does.
func TestFreezerOutlivesTheAgentsCgroup(t *testing.T) {
	const env = "DROVER_TEST_KILL_CGROUP"
	if cgroup, dir, set := strings.Cut(os.Getenv(env), ":"); set {
		check(t, os.WriteFile(cgroup+"/cgroup.procs", []byte("0"), 0))
		kill := func() error { return os.WriteFile(cgroup+"/cgroup.kill", []byte("1"), 0) }
		t.Fatal(fsfreeze.Do([]string{dir}, time.Hour, kill))
	}

	root := realPool(t, minImageSize).create(vol, 32<<20)
	mount := "/sys/fs/cgroup"
	if unix.Access(mount+"/unified", unix.F_OK) == nil {
		mount += "/unified"
	}
	cgroup, err := os.MkdirTemp(mount, "drover-test")
	defer os.Remove(cgroup)
	if err != nil || unix.Access(cgroup+"/cgroup.kill", unix.W_OK) != nil {
		t.Skip("needs a writable cgroup v2 hierarchy with cgroup.kill")
	}

	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), env+"="+cgroup+":"+root)
	if err := cmd.Run(); !strings.Contains(fmt.Sprint(err), "killed") {
		t.Fatalf("the process ended with %v", err)
	}
	rescue := time.AfterFunc(20*time.Second, func() { _ = fsfreeze.Thaw(root) })
	write(t, root, "file", "thawed")
	if !rescue.Stop() {
		t.Error("the volume stays frozen")
	}
}
