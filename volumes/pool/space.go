package pool

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/docker/go-units"
)

// listInterval is how often Maintain lists the volumes while there is enough space.
const listInterval = time.Minute

// Status describes a pool.
type Status struct {
	// Capacity is the sum of the volumes' capacities that the pool can hold.
	Capacity int64
	// Snapshots is the part of Capacity that manual and lost snapshots reserve. Measure updates it.
	Snapshots int64
	// Size and Free describe the pool's file system. They are zero until it is needed.
	Size, Free int64
	// Problem says why the machine cannot host a pool, or why its pool cannot be opened.
	Problem string
	// Warning says why volumes are at risk of I/O errors. Maintain updates it.
	Warning string
}

// headroom returns the part of a pool that is kept free: 10%, and at least 2 GiB unless the pool is very small.
func headroom(size int64) int64 { return max(size/10, min(2<<30, size/4)) }

// Status returns the status of the pool. It mounts an existing pool, but does not create one.
func (p *Pool) Status(ctx context.Context) Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	var st Status
	err := p.openLocked(ctx, false)
	if err == nil {
		st.Size, st.Free, err = p.sys.usage()
	} else if errors.Is(err, ErrNotFound) {
		err = p.sys.probe()
	}
	b := budget{permanent: p.permanent}
	if err == nil {
		b.limit, err = p.sys.limit()
	}
	if err != nil {
		return Status{Problem: err.Error()}
	}
	st.Capacity, st.Snapshots, st.Warning = b.capacity(), b.charged(), p.Warning()
	return st
}

// Check returns why a machine cannot host the pool, or its capacity. Unlike Status, it never mounts anything.
func (p *Pool) Check() (capacity int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.sys.probe(); err != nil {
		return 0, err
	}
	limit, err := p.sys.limit()
	return budget{limit: limit}.capacity(), err
}

// volumesLocked describes all volumes that can be read.
func (p *Pool) volumesLocked(ctx context.Context) (all []Volume, err error) {
	ids, err := p.idsLocked(ctx)
	for _, id := range ids {
		v, readErr := p.volumeLocked(ctx, id)
		err = errors.Join(err, readErr)
		if readErr == nil {
			all = append(all, v)
		}
	}
	return all, err
}

// promised returns the sum of the capacities of the volumes, including those that are being created or grown.
func (p *Pool) promised(all []Volume) (sum int64) {
	capacities := maps.Clone(p.pending)
	for _, v := range all {
		capacities[v.ID] = max(capacities[v.ID], v.Capacity)
	}
	for _, n := range capacities {
		sum += n
	}
	return sum
}

// admit sets aside the space for a volume, or for its new capacity, until release is called. It returns the volume's
// directory, which it creates if necessary.
func (p *Pool) admit(ctx context.Context, id string, capacity int64) (dir string, release func(), err error) {
	if capacity < MinCapacity || capacity > MaxCapacity {
		return "", nil, fmt.Errorf("the capacity of %d bytes is not between %s and %s", capacity,
			formatSize(MinCapacity), formatSize(MaxCapacity))
	}

	p.admitting.Lock()
	defer p.admitting.Unlock()
	b, _, err := p.measure(ctx)
	if err != nil {
		return "", nil, err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	all, err := p.volumesLocked(ctx)
	if err != nil {
		return "", nil, err
	}
	b.promised = p.promised(all)
	p.pending[id] = capacity
	after := p.promised(all)
	if err = b.allow(after-b.promised, 0); err == nil {
		dir, err = p.dirLocked(ctx, id, true)
	}
	if err == nil && after > b.promised {
		p.reserved = after
		if !p.holdsLocked(after) {
			err = p.sys.reserve(after)
		}
	}
	if err != nil {
		delete(p.pending, id)
		return "", nil, err
	}
	return dir, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.pending, id)
	}, nil
}

// holdsLocked reports whether n bytes can be written to the pool as it is, with half of the headroom left. Extending it
// takes most of the time of a volume's growth, and can then be left to Maintain.
func (p *Pool) holdsLocked(n int64) bool {
	size, free, err := p.sys.usage()
	return err == nil && free-n >= headroom(size)/2
}

func formatSize(n int64) string { return units.BytesSize(float64(n)) }

// short reports whether the pool's headroom is in use.
func (p *Pool) short() (bool, error) {
	size, free, err := p.sys.usage()
	if err == nil && free < headroom(size) {
		p.sys.settle()
		p.yieldHeadroom()
		size, free, err = p.sys.usage()
	}
	return err == nil && free < headroom(size), err
}

// checkHeadroom returns ErrNoSpace if the pool's headroom is in use and the pool cannot grow.
func (p *Pool) checkHeadroom(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.openLocked(ctx, false); err != nil {
		return err
	}
	_ = p.sys.reserve(0) // Maintain reports a pool that cannot grow
	short, err := p.short()
	if short {
		return fmt.Errorf("%w: delete snapshots or volumes on this node, or add disk space", ErrNoSpace)
	}
	return err
}

// Reclaimed identifies a snapshot that was deleted to free space.
type Reclaimed struct {
	Volume   string
	Snapshot Snapshot
}

// Maintain grows the pool ahead of demand. If its headroom is in use nevertheless, Maintain deletes scheduled snapshots
// and then the bases of deltas, and returns them. Protected snapshots come last, and it may halt a volume for one. It
// must be called again after MaintainInterval.
func (p *Pool) Maintain(ctx context.Context) (deleted []Reclaimed, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == "" {
		p.warning.Store("")
		return nil, nil
	}
	if time.Since(p.exhausted) < time.Second {
		return nil, nil
	}

	// Reserving the whole capacity lets every volume be overwritten once, even while no agent is running.
	growErr := p.sys.reserve(p.reserved)
	short, err := p.short()
	var all []Volume
	var listErr error
	if short || time.Since(p.listed) > listInterval {
		all, listErr = p.volumesLocked(ctx)
		p.reserved, p.listed = p.promised(all), time.Now()
	}
	err = errors.Join(err, p.dropSpares(short))
	if short && err == nil {
		deleted, short, err = p.reclaimLocked(all)
	}

	hasReaders := false
	if short && err == nil {
		var revoked []Reclaimed
		revoked, hasReaders, err = p.revokeReadersLocked(all)
		deleted = append(deleted, revoked...)
	}

	hasProtected := len(protectedSnapshots(all)) > 0
	if short && hasProtected {
		given, defendErr := p.defendLocked(all)
		deleted, err = append(deleted, given...), errors.Join(err, defendErr)
	} else {
		p.examinedFree = 0
	}

	err = errors.Join(listErr, err, p.resumeLocked(ctx, short))
	if short && err == nil && !hasReaders && !hasProtected {
		p.exhausted = time.Now()
	}
	p.warning.Store(warning(short, growErr))
	return deleted, err
}

// reclaimLocked deletes snapshots while the headroom is in use, and reports whether it still is.
func (p *Pool) reclaimLocked(all []Volume) (deleted []Reclaimed, short bool, err error) {
	candidates := expendable(all)
	p.largestFirst(all, candidates)
	for _, r := range append(candidates, p.outdatedBases(all)...) {
		if short, err = p.short(); !short {
			return deleted, false, err
		}
		if err := p.deleteLocked(filepath.Join(p.root, r.Volume), r.Snapshot.Name, false); err != nil {
			return deleted, true, err
		}
		deleted = append(deleted, r)
	}

	short, err = p.short()
	return deleted, short, err
}

// tightLocked reports whether overwriting the volumes would use the headroom.
func (p *Pool) tightLocked() bool {
	if p.root == "" {
		return false
	}
	size, free, err := p.sys.usage()
	return err == nil && free-p.reserved < headroom(size)
}

// MaintainInterval returns how long the next call of Maintain can wait, before a fast writer could fill the pool.
func (p *Pool) MaintainInterval() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.tightLocked() {
		return time.Second
	}

	const bytesPerMillisecond = 8 << 20 // writes take their space in bursts, before they reach the disk
	_, free, _ := p.sys.usage()         // Maintain reports the error
	return min(max(time.Duration(free/bytesPerMillisecond), 10), 1000) * time.Millisecond
}

// dropSpares deletes the spares that have expired, or all of them.
func (p *Pool) dropSpares(all bool) (err error) {
	for id, since := range p.spares {
		if all || time.Since(since) > spareLifetime {
			delete(p.spares, id)
			err = errors.Join(err, removeIfExists(filepath.Join(p.root, id, spareFile)))
		}
	}
	return err
}

// Warning returns Status.Warning without accessing the disk.
func (p *Pool) Warning() string {
	text, _ := p.warning.Load().(string)
	return text
}

func warning(short bool, growErr error) string {
	switch {
	case short:
		return "the storage pool is almost full, so snapshots and replication are suspended and writes to volumes " +
			"may " +
			"fail; delete snapshots or volumes on this node, or add disk space"
	case growErr != nil:
		return growErr.Error()
	}
	return ""
}

// expendable returns the snapshots that may be deleted to free space: scheduled ones, then bases, each oldest first.
func expendable(all []Volume) []Reclaimed {
	var history, bases []Reclaimed
	for _, v := range all {
		current, replicated := v.Replicated()
		for i, s := range v.Snapshots {
			switch {
			case !v.Primary && !replicated && i == len(v.Snapshots)-1: // the only copy on this node
			case v.protects(s): // see defendLocked
			case s.Kind == Scheduled:
				history = append(history, Reclaimed{v.ID, s})
			case s.Kind == Base && (v.Mounted || s.Name != current.Name): // keeps a replica's copy and a sealed state
				bases = append(bases, Reclaimed{v.ID, s})
			}
		}
	}
	byTime := func(a, b Reclaimed) int { return a.Snapshot.Time.Compare(b.Snapshot.Time) }
	slices.SortStableFunc(history, byTime)
	slices.SortStableFunc(bases, byTime)
	return append(history, bases...)
}
