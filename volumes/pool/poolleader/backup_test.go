package poolleader_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestExcludeFromBackups(t *testing.T) {
	w := newWorld(t, "a", "b")
	want := func(key string, want bool) {
		t.Helper()
		if got := w.snap().BacksUp(key); got != want {
			t.Errorf("BacksUp(%s) = %v, want %v", key, got, want)
		}
	}

	w.run("db", strings.ReplaceAll(singleton, "replicas", "backup = false;replicas"))
	want("pg", false)
	w.run("db", singleton)
	want("pg", true)
	if got := len(slices.Collect(w.snap().AllocsByNode("a"))); got != 1 {
		t.Errorf("the change has replaced the allocation: there are %d", got)
	}

	w.must(state.UpdateVolume{Name: "pg", Backup: new(false)})
	w.run("db", strings.ReplaceAll(singleton, "replicas", `max_loss = "1h";replicas`))
	want("pg", false)

	w.join("c", func(n *state.Node) { n.NamedVolumes = []string{"cache"} })
	want("cache", true)
	w.must(state.UpdateVolume{Name: "cache", Backup: new(false)})
	want("cache", false)
	w.refused(state.UpdateVolume{Name: "none", Backup: new(false)}, "not found")
}
