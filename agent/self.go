package agent

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/config"
)

// self holds an agent's identity and current configuration.
type self struct {
	dir              *DataDir
	writable         func() error                  // see Writable
	current          atomic.Pointer[config.Config] // changed by Reload
	advertiseCluster func(cluster string) error    // advertises the cluster ID through gossip
	region           *regionName

	mu sync.Mutex
	id Identity // only Boot and ClusterID change after Open

	// Owned by Remember.
	indexSavedAt time.Time  // when the index was last written to disk
	saving       chan error // receives the result of the write in progress; nil if there is none
}

// Config returns the current configuration, including changes made by Reload.
func (s *self) Config() config.Config { return *s.current.Load() }

// Writable returns an error if the data directory's disk is nearly full.
func (s *self) Writable() error { return s.writable() }

// Boot returns the agent's boot counter.
func (s *self) Boot() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id.Boot
}

// AdoptBoot raises the boot counter to the value that the cluster requires. If the agent lost its counter, its earlier
// reports must not appear newer than its current ones.
func (s *self) AdoptBoot(boot uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if boot <= s.id.Boot {
		return nil
	}
	s.id.Boot = boot
	return s.dir.Remember(func(i *Identity) { i.Boot = boot })
}

// ClusterID returns the ID of this agent's cluster, or "" if it has not joined one.
func (s *self) ClusterID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id.ClusterID
}

// JoinCluster stores the cluster ID permanently. It returns an error, which must stop the agent, if the agent belongs
// to another cluster.
func (s *self) JoinCluster(id string) error {
	if s.ClusterID() == id {
		return nil
	}
	if err := s.storeCluster(id); err != nil {
		return err
	}
	return s.advertiseCluster(id) // waits for gossip, so it must not hold the mutex
}

func (s *self) storeCluster(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.id.ClusterID {
	case id:
		return nil
	case "":
		// Persist first: an agent that forgot its cluster would let another cluster stop its allocations.
		if err := s.dir.Remember(func(i *Identity) { i.ClusterID = id }); err != nil {
			return err
		}
		s.id.ClusterID = id
		return nil
	}
	return fmt.Errorf("data directory %s belongs to cluster %s, not to %s: use another data directory, or point "+
		"retry_join at the original cluster",
		s.dir.Path(), s.id.ClusterID, id)
}

// saveIndexInterval is how often the newest index is written to disk. The saved index only protects a restarted agent
// from a server that lags by more than this, and the agent's first response comes from the leader anyway.
const saveIndexInterval = 10 * time.Second

// saveIndexWait is how long Remember waits for the disk. Its caller must keep renewing the node's lease.
const saveIndexWait = 200 * time.Millisecond

// Remember records the newest state that this node has applied. A slow write finishes in the background, and a later
// call returns its error. It must not be called concurrently.
func (s *self) Remember(index, generation uint64, epoch string) error {
	if s.saving != nil {
		return s.awaitSave(0)
	}

	// Compare with the disk rather than memory, so that a later call still saves the last of a burst of changes.
	disk, boot := s.dir.Identity(), s.Boot()
	if disk.Generation == generation && disk.Epoch == epoch &&
		(disk.Index == index || time.Since(s.indexSavedAt) < saveIndexInterval) {
		return nil
	}

	result := make(chan error, 1)
	s.saving, s.indexSavedAt = result, time.Now()
	go func() { // ends when the disk responds
		result <- s.dir.Remember(func(i *Identity) {
			i.Index, i.Generation, i.Epoch = index, generation, epoch
			i.Boot = max(i.Boot, boot) // AdoptBoot may have failed to save it
		})
	}()
	return s.awaitSave(saveIndexWait)
}

func (s *self) awaitSave(limit time.Duration) error {
	select {
	case err := <-s.saving:
		s.saving = nil
		return err
	case <-time.After(limit):
		return nil
	}
}
