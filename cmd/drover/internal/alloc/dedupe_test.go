package alloc

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestMessageDeduper(t *testing.T) {
	deduper := MessageDeduper{}
	long := "pull image app:1: " + strings.Repeat("the registry is not responding; ", 8)
	for _, c := range []struct{ message, want string }{
		{long + "port 4711", long + "port 4711"},
		{"exit code 1", "exit code 1"},
		{long + "port 50123", "same message as above"},
		{"exit code 1", "exit code 1"},
		{long + "another error", long + "another error"},
	} {
		if got := deduper.Dedupe(c.message); got != c.want {
			t.Errorf("%s: %s", c.message, got)
		}
	}
	if got := deduper.Abbreviate("task \"t\" failed: " + long + "port 4711; no restarts"); got !=
		"task \"t\" failed: see above; no restarts" {
		t.Error(got)
	}
}

func TestWrappedErrorIsPrintedOnce(t *testing.T) {
	deduper, cause := MessageDeduper{}, strings.Repeat("x", longMessage)
	deduper.Dedupe("retrying: " + cause)
	if got := deduper.Dedupe("failed: " + cause); got != "failed: see above" {
		t.Errorf("got %q", got)
	}
}

func TestProgressIsNoRepetition(t *testing.T) {
	deduper := MessageDeduper{}
	for _, done := range []string{"10", "20"} {
		text := "downloading image app@sha256:" + strings.Repeat("a", 64) + ": " + done + " of 61 MB"
		if got := deduper.Event(state.TaskEvent{Message: text, Cause: cause.DownloadAdvancing}); got != text {
			t.Errorf("got %q", got)
		}
	}
}
