// Package sample has one test of each kind that the runner distinguishes.
package sample

import (
	"cmp"
	"fmt"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
)

// record appends the test's name and the amount of its work to $SAMPLE_LOG.
func record(t *testing.T, amounts ...int) {
	f, err := os.OpenFile(cmp.Or(os.Getenv("SAMPLE_LOG"), os.DevNull), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f, t.Name(), amounts)
}

func slow(t *testing.T) {
	tier.Slow(t, "an example")
	record(t, tier.Repeats(20, 3))
}

func TestSlow(t *testing.T) { slow(t) }

func TestSlowInBubble(t *testing.T) { synctest.Test(t, slow) }

func TestSlowSubtest(t *testing.T) {
	t.Run("a (b|c/d", slow)
	t.Run("fast", func(t *testing.T) { record(t) })
}

func TestRepeats(t *testing.T) { record(t, tier.Repeats(20, 3)) }

func TestPrerequisite(t *testing.T) { need.Program(t, "no-such-program") }

func TestKillGo(t *testing.T) {
	if os.Getenv("SAMPLE_KILL") != "" {
		syscall.Kill(os.Getppid(), syscall.SIGKILL)
	}
}
