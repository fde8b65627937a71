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
	if err == nil {
		st.Capacity, err = p.capacity()
	}
	if err != nil {
		return Status{Problem: err.Error()}
	}
	st.Warning = p.Warning()
	return st
}

// Check returns why a machine cannot host the pool, or its capacity. Unlike Status, it never mounts anything.
func (p *Pool) Check() (capacity int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.sys.probe(); err != nil {
		return 0, err
	}
	return p.capacity()
}

func (p *Pool) capacity() (int64, error) {
	limit, err := p.sys.limit()
	return limit - headroom(limit), err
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
	p.mu.Lock()
	defer p.mu.Unlock()
	all, err := p.volumesLocked(ctx)
	if err != nil {
		return "", nil, err
	}
	total, err := p.capacity()
	if err != nil {
		return "", nil, err
	}
	before := p.promised(all)
	p.pending[id] = capacity
	after := p.promised(all)
	if after > before && after > total {
		err = fmt.Errorf("%w: volumes would need %s, and it holds %s", ErrNoSpace, formatSize(after), formatSize(total))
	} else if dir, err = p.dirLocked(ctx, id, true); err == nil && after > before {
		p.reserved = after
		err = p.sys.reserve(after)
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

func formatSize(n int64) string { return units.BytesSize(float64(n)) }

// short reports whether the pool's headroom is in use.
func (p *Pool) short() (bool, error) {
	size, free, err := p.sys.usage()
	if err == nil && free < headroom(size) {
		p.sys.settle()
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
// and then the bases of deltas, and returns them. It must be called about once a second.
func (p *Pool) Maintain(ctx context.Context) (deleted []Reclaimed, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == "" {
		p.warning.Store("")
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
	candidates := expendable(all)
	if short {
		p.largestFirst(all, candidates)
	}
	for _, r := range candidates {
		if short && err == nil {
			short, err = p.short()
		}
		if !short || err != nil {
			break
		}
		if err = p.deleteLocked(filepath.Join(p.root, r.Volume), r.Snapshot.Name, false); err == nil {
			deleted = append(deleted, r)
		}
	}
	if short && err == nil {
		short, err = p.short()
	}
	p.warning.Store(warning(short, growErr))
	return deleted, errors.Join(listErr, err)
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
