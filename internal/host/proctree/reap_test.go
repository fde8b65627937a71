package proctree

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/need"
)

func TestKillTreeLeavesNoZombies(t *testing.T) {
	need.Root(t)
	// Like the first process of a container, the test inherits orphans and does not reap them.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}

	for script, sleeps := range map[string]int{
		"sleep 600; echo continued":                   1,
		"while :; do sleep 600; echo continued; done": 1,
		"sleep 600 | sleep 600; echo continued":       2,
		"x=$(sleep 600; :); echo continued":           1,
		"env -i sleep 600 & wait; echo continued":     1,
	} {
		for _, shell := range []string{"sh", "bash"} {
			t.Run(shell+" "+script, func(t *testing.T) { testKillTree(t, exec.Command(shell, "-c", script), sleeps) })
		}
	}
}

func testKillTree(t *testing.T, cmd *exec.Cmd, sleeps int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out bytes.Buffer
	cmd.Stdout = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for countSleeps(cmd.Process.Pid) < sleeps && ctx.Err() == nil {
		_ = pause.For(ctx, time.Millisecond)
	}

	descendants := Descendants(cmd.Process.Pid)
	KillTree(ctx, cmd.Process.Pid)
	_ = cmd.Wait() // it was killed

	if out.Len() > 0 || ctx.Err() != nil {
		t.Errorf("the script printed %q; timeout: %v", out.String(), ctx.Err())
	}
	for _, pid := range descendants {
		if st, err := ReadStat(pid); err == nil {
			t.Errorf("process %d is left: %+v", pid, st)
		}
	}
}

func countSleeps(parent int) (n int) {
	for _, pid := range Descendants(parent) {
		if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); string(name) == "sleep\n" {
			n++
		}
	}
	return n
}
