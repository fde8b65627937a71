package pool

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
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

func TestReclaimKeepsUpWithFastWriter(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 320<<20)
	check(t, rewrite(root, 0, 260))
	p.snapshot("s", Scheduled)
	if got := p.MaintainInterval(); got > 50*time.Millisecond {
		t.Errorf("a tight pool is maintained every %v", got)
	}
	if !*measureStalls {
		return // the rest depends on timing
	}

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for pause.For(ctx, p.MaintainInterval()) == nil {
			if _, err := p.Maintain(ctx); err != nil {
				t.Error(err)
			}
		}
	})
	for i := range 5 {
		start := time.Now()
		check(t, rewrite(root, 0, 260))
		t.Logf("rewrote 260 MiB in %v", time.Since(start))
		p.snapshot(fmt.Sprint(i), Scheduled)
	}
}

func TestOnlyOutdatedBaseOfIdleVolumeIsExpendable(t *testing.T) {
	p := simulatedPool(t)
	write(t, p.create(vol, MinCapacity), "file", "old")
	p.checkpoint()
	write(t, p.mount(vol), "file", "new")
	check(t, p.Unmount(t.Context(), vol))
	if got := p.outdatedBases([]Volume{p.volume(vol)}); len(got) != 1 {
		t.Errorf("got %v, want the checkpoint", got)
	}

	p.checkpoint()
	if got := p.outdatedBases([]Volume{p.volume(vol)}); got != nil {
		t.Errorf("the sealed state %v is expendable", got)
	}
}
