package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	ledgerVolume = "ledger"
	// entryInterval is the time between two entries of the ledger.
	entryInterval = 2 * time.Second
	// dateTolerance covers the difference between the leader's dates and its wall clock.
	dateTolerance = 1500 * time.Millisecond
)

// ledger is the model of a replicated volume.
type ledger struct {
	mu        sync.Mutex
	entries   []entry                      // acknowledged, oldest first
	failovers map[int64]state.PoolFailover // by date
	// replicated is an entry that a converged cluster had on a replica, so that no failover may lose it.
	replicated string
	// setAside has the entries in the snapshots that reverts with data have named.
	setAside map[string]bool
}

type entry struct {
	name        string
	sent, acked time.Time
}

// ledgerJob is a singleton with two replicated volumes, which its first placement creates. Faults can keep a replica
// behind for minutes, and no operator is there to fail over.
func ledgerJob() *job {
	return &job{id: "ledger", kind: service, counts: []int{1}, file: `
group "g" {
  singleton = true
  [[template "service" .]]
  volume "data" {
    source               = "` + ledgerVolume + `"
    capacity             = "32MiB"
    replicas             = 1
    replication_interval = "5s"
    failover_after       = "10s"
    max_loss             = "1h"
  }
  volume "wal" {
    source               = "` + ledgerVolume + `-wal"
    capacity             = "16MiB"
    replicas             = 1
    replication_interval = "17s"
    failover_after       = "10s"
    max_loss             = "1h"
    snapshot {
      every = "1m"
      keep  = 2
    }
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
      DATA = "/data"
      WAL  = "/wal"
      SYNC = "yes"
    }
    volume_mount {
      volume      = "wal"
      destination = "/wal"
    }
    volume_mount {
      volume      = "data"
      destination = "/data"
    }
  }
}`}
}

// moveLedger moves the ledger's volume while it is in use. Choosing its current node cancels a move.
func moveLedger(ctx context.Context, m *model, r *rand.Rand) error {
	to := pick(r, m.nodes)
	m.log("volume move %s to %s", ledgerVolume, to.name)
	return m.tolerate(m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.MoveVolume(ctx, ledgerVolume, to.id, w))
	}), api.ErrConflict) // a node is down or draining
}

// failOverIdleLedger acts as the operator after the loss of a node: the volumes of a stopped job do not fail over
// automatically.
func (m *model) failOverIdleLedger(ctx context.Context, lost *node) error {
	if !m.job("ledger").stopped {
		return nil
	}

	for _, name := range []string{ledgerVolume, ledgerVolume + "-wal"} {
		err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			v, _, err := c.Volume(ctx, name, api.QueryOptions{})
			if err != nil || v.NodeID != lost.id {
				return err
			}

			m.log("volume failover %s", name)
			return errOf(c.FailoverVolume(ctx, name, api.VolumeFailoverRequest{}, w))
		})
		if err != nil {
			return fmt.Errorf("fail over %s: %w", name, err)
		}
	}
	return nil
}

// readLedgerVolume reads the volume, and remembers its last failover.
func (m *model) readLedgerVolume(ctx context.Context) (*api.VolumeView, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	v, _, err := m.cluster.API(m.nextNode()).Volume(ctx, ledgerVolume, api.QueryOptions{})
	if err != nil || v.Pool.LastFailover == nil {
		return v, err
	}
	l, f := &m.ledger, *v.Pool.LastFailover
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failovers == nil {
		l.failovers = map[int64]state.PoolFailover{}
	}
	if _, known := l.failovers[f.Time]; !known {
		l.failovers[f.Time] = f
		loss, _ := f.Loss()
		m.log("the ledger has failed over to %s, and lost at most %s", v.NodeName, loss.Round(time.Second))
	}
	return v, nil
}

func storedEntries(ctx context.Context, p Process) (map[string]bool, error) {
	body, err := p.request(ctx, http.MethodGet, "/records")
	stored := map[string]bool{}
	for name := range strings.FieldsSeq(string(body)) {
		stored[name] = true
	}
	return stored, err
}

// ledgerHasOneWriter checks I20. It also adds entries through the writer.
func ledgerHasOneWriter(ctx context.Context, m *model) error {
	l, writers := &m.ledger, m.processesOf(m.job("ledger"))
	if len(writers) > 1 && m.stillRun(writers...) {
		return fmt.Errorf("I20: the ledger has two writers: %s and %s", m.describe(writers[0]), m.describe(writers[1]))
	}
	l.mu.Lock()
	replicated, due := l.replicated, len(l.entries) == 0 ||
		time.Since(l.entries[len(l.entries)-1].sent) >= entryInterval
	l.mu.Unlock()
	if !due || len(writers) == 0 {
		return nil
	}
	if stored, err := storedEntries(ctx, writers[0]); err == nil && replicated != "" && !stored[replicated] {
		return fmt.Errorf("I20: %s has started with %d entries, without the replicated entry %s",
			m.describe(writers[0]),
			len(stored), replicated)
	}
	m.addEntry(ctx, writers[0])
	_, _ = m.readLedgerVolume(ctx) // the next call notices a failover if this one fails
	return nil
}

func (m *model) addEntry(ctx context.Context, p Process) {
	e := entry{name: strconv.FormatInt(time.Since(m.startTime).Microseconds(), 10) + "us", sent: time.Now()}
	if _, err := p.request(ctx, http.MethodPut, "/records/"+e.name); err == nil {
		e.acked = time.Now()
		m.ledger.mu.Lock()
		defer m.ledger.mu.Unlock()
		m.ledger.entries = append(m.ledger.entries, e)
	}
}

// ledgerIsProtected checks I21.
func ledgerIsProtected(ctx context.Context, m *model, view *view) error {
	v, err := m.readLedgerVolume(ctx)
	if err != nil {
		return err
	}
	replicas := v.Pool.Replicas()
	if v.Pool.Move != nil || len(replicas) != 1 || !v.Pool.Current(replicas[0]) {
		return fmt.Errorf("the ledger is moving or lacks its one replica: move %+v, members %+v", v.Pool.Move,
			v.Pool.Members)
	}
	l := &m.ledger
	l.mu.Lock()
	entries := slices.Clone(l.entries)
	l.mu.Unlock()
	var errs []error
	for _, p := range view.processesOf(m.job("ledger")) {
		stored, err := storedEntries(ctx, p)
		if err != nil {
			return err
		}
		errs = append(errs, l.check(entries, stored, time.Unix(0, replicas[0].AsOf)), walCovers(ctx, p, stored))
	}
	return errors.Join(errs...)
}

// walCovers returns an error if the ledger's log lacks an entry of its data, which proves that the two volumes were not
// captured at one instant.
func walCovers(ctx context.Context, p Process, stored map[string]bool) error {
	body, err := p.request(ctx, http.MethodGet, "/records?in=WAL")
	if err != nil {
		return err
	}

	missing := maps.Clone(stored)
	for name := range strings.FieldsSeq(string(body)) {
		delete(missing, name)
	}
	if len(missing) > 0 {
		return fmt.Errorf("the ledger's log lacks the entries %v of its data", slices.Sorted(maps.Keys(missing)))
	}
	return nil
}

// check returns an error if an entry is neither stored nor announced as lost. asOf is the date of the replica.
func (l *ledger) check(entries []entry, stored map[string]bool, asOf time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		announced := false
		for _, f := range l.failovers {
			announced = announced || e.acked.After(time.Unix(0, f.LostFrom).Add(-dateTolerance)) &&
				e.sent.Before(time.Unix(0, f.LostUntil).Add(dateTolerance))
		}
		switch {
		case !stored[e.name] && !announced && !l.setAside[e.name]:
			return fmt.Errorf("the ledger has lost entry %s of %s, which no revert has set aside and none of its "+
				"failovers announced: %+v", e.name, e.acked.Format(timeLayout), l.failovers)
		case stored[e.name] && e.acked.Before(asOf.Add(-dateTolerance)):
			l.replicated = e.name
		}
	}
	return nil
}
