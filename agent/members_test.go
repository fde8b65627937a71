package agent

import (
	"sync"
	"testing"

	"github.com/drover-io/drover/gossip"
)

func TestConcurrentTagChangesAreAllKept(t *testing.T) {
	cfg := gossip.DefaultConfig()
	cfg.Name, cfg.BindAddr, cfg.BindPort = "n1", "127.0.0.1", 0
	g, err := gossip.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	m := &members{gossip: g, changingTags: make(chan struct{}, 1)}

	const changes = 200
	var wg sync.WaitGroup
	for range changes {
		wg.Go(func() {
			if err := m.changeTags(func(tags *gossip.Tags) { tags.Generation++ }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()

	if got := g.Tags().Generation; got != changes {
		t.Errorf("%d of %d changes were kept", got, changes)
	}
}
