package agent

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/agent/config"
)

// self is who an agent is, what counts for it now, and what it must not forget.
type self struct {
	dir      *DataDir
	writable func() error                  // see Writable
	current  atomic.Pointer[config.Config] // changed by Reload
	tell     func(cluster string) error    // tells the others which cluster this agent belongs to

	mu         sync.Mutex
	id         Identity  // Boot, ClusterID, Index, Epoch and Generation change; the rest is fixed when Open returns
	remembered time.Time // when the newest index was last written to the disk
}

// Config is what counts now: what the agent was opened with, and what Reload has changed since.
func (s *self) Config() config.Config { return *s.current.Load() }

// Writable says why the data directory takes no more writes; nil when it does.
func (s *self) Writable() error { return s.writable() }

// Boot is the boot counter that this agent speaks under.
func (s *self) Boot() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id.Boot
}

// AdoptBoot takes the boot counter that the cluster wants this agent to speak under, when it is higher than its own:
// the machine's earlier reports, of which this agent has lost the count, must not look newer than what it says now.
func (s *self) AdoptBoot(boot uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if boot <= s.id.Boot {
		return nil
	}
	s.id.Boot = boot
	return s.dir.Remember(func(i *Identity) { i.Boot = boot })
}

// ClusterID is the cluster that this agent belongs to; "" before it joined one.
func (s *self) ClusterID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id.ClusterID
}

// JoinCluster remembers the cluster for ever. An agent that belongs to another one must not go on.
func (s *self) JoinCluster(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.id.ClusterID {
	case id:
		return nil
	case "":
		// On disk first: an agent that forgot its cluster would believe another one's word that its work is gone.
		if err := s.dir.Remember(func(i *Identity) { i.ClusterID = id }); err != nil {
			return err
		}
		if err := s.tell(id); err != nil {
			return err
		}
		s.id.ClusterID = id
		return nil
	}
	return fmt.Errorf("data directory %s belongs to cluster %s, not to %s: give this agent another data directory, "+
		"or point retry_join at its own cluster",
		s.dir.Path(), s.id.ClusterID, id)
}

// rememberEvery is how often the newest index is written to disk: it only guards against a server that is behind by
// more than that when the agent is started again, and its first word then is the leader's.
const rememberEvery = 10 * time.Second

// Remember notes the newest state that this node obeyed.
func (s *self) Remember(index, generation uint64, epoch string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Compared with what is on the disk: after the last of many changes nothing comes that would write them down.
	disk := s.dir.Identity()
	if disk.Generation == generation && disk.Epoch == epoch &&
		(disk.Index == index || time.Since(s.remembered) < rememberEvery) {
		return nil
	}
	s.id.Index = index
	s.id.Generation = generation
	s.id.Epoch = epoch
	s.remembered = time.Now()
	return s.dir.Remember(func(i *Identity) {
		i.Index = index
		i.Generation = generation
		i.Epoch = epoch
	})
}
