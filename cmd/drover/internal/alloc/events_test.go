package alloc

import (
	"strings"
	"testing"
)

// TestLongMessagesComeOnce: a driver says the same at each attempt, but for ports and durations.
func TestLongMessagesComeOnce(t *testing.T) {
	said := MessageDeduper{}
	long := "pull image app:1: " + strings.Repeat("the registry does not answer; ", 8)
	for _, c := range []struct{ message, want string }{
		{long + "port 4711", long + "port 4711"},
		{"exit code 1", "exit code 1"},
		{long + "port 50123", "the same again"},
		{"exit code 1", "exit code 1"},
		{long + "another error", long + "another error"},
	} {
		if got := said.Dedupe(c.message); got != c.want {
			t.Errorf("%s: %s", c.message, got)
		}
	}
	if got := said.Abbreviate("task \"t\" failed: " + long + "port 4711; no restarts"); got !=
		"task \"t\" failed: see above; no restarts" {
		t.Error(got)
	}
}
