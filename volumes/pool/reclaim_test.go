package pool

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReclaimStartsWithLargestHistory(t *testing.T) {
	p := realPool(t, minImageSize)
	write := func(id, root, snapshot string, size int) {
		check(t, os.WriteFile(filepath.Join(root, "file"), []byte(noise(1, size)), 0o600))
		_, err := p.Snapshot(t.Context(), id, Snapshot{Name: snapshot, Kind: Scheduled})
		check(t, err)
	}
	write("idle", p.create("idle", 64<<20), "oldest", 24<<20)
	busy := p.create("busy", 64<<20)
	for _, name := range []string{"a", "b", "c"} {
		write("busy", busy, name, 4<<20)
	}

	all := []Volume{p.volume("idle"), p.volume("busy")}
	got := expendable(all)
	p.largestFirst(all, got)
	if got[0].Snapshot.Name != "a" || got[1].Snapshot.Name != "b" {
		t.Errorf("got %v, want a and b first", got)
	}
}
