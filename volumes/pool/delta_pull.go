package pool

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

// syncInterval is the amount of received data after which it is verified and the pool's free space is checked.
const syncInterval = 32 << 20

// errNoBase means that the sender and the receiver have no snapshot in common.
var errNoBase = errors.New("no common snapshot")

// Source returns the delta that SendWithUnit writes for a request on another node. Stage may call it twice.
type Source func(ctx context.Context, req *Request) (io.ReadCloser, error)

// PullOptions modify Stage.
type PullOptions struct {
	// Compare makes the nodes compare all blocks even if they have a snapshot in common. The sender's blocks win.
	Compare bool
	// Progress, if set, is called with the bytes that have been received and an estimate of their total.
	Progress func(copied, total int64)
	// Snapshot is the ID of the checkpoint to fetch, or "" for the volume's present state.
	Snapshot string
	// Unit, if set, is called with what SendWithUnit has announced, before any data. An error ends the transfer.
	Unit func(map[string]string) error
}

// Pulled is the result of Stage.
type Pulled struct {
	Snapshot
	// History lists the primary's snapshots, which PullHistory can fetch.
	History []Snapshot
}

// Stage fetches and verifies a replica's next snapshot. The replica changes only with Commit, and the caller must close
// the result. It returns ErrExist if the node has the volume's live image, and ErrBusy if the volume is being pulled
// already.
func (p *Pool) Stage(ctx context.Context, id string, source Source, opts PullOptions) (staged *Staged, err error) {
	r, err := p.newReceiver(ctx, id, source, opts)
	if err != nil {
		return nil, err
	}
	defer func() {
		if staged == nil {
			r.close()
		}
	}()

	s, err := Snapshot{}, errNoBase
	if _, ok := r.volume.Replicated(); ok && !opts.Compare {
		s, err = r.pullSinceBase(ctx)
	}
	if errors.Is(err, errNoBase) {
		s, err = r.pullByHashes(ctx)
	}
	if err != nil {
		return nil, err
	}
	return &Staged{Pulled: Pulled{s, r.history}, receiver: r}, nil
}

// receiver is one transfer to a replica.
type receiver struct {
	*Pool
	volume  Volume
	dir     string
	source  Source
	opts    PullOptions
	history []Snapshot // from the last delta
	copied  int64
	image   string // the complete result, unless the replica has it already
	cleanup []func()
}

func (p *Pool) newReceiver(ctx context.Context, id string, source Source, opts PullOptions) (*receiver, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	dir, err := p.dirLocked(ctx, id, true)
	if err != nil {
		return nil, err
	}
	v, err := p.volumeLocked(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case p.pulling[id]:
		return nil, fmt.Errorf("volume %s is being replicated: %w", id, ErrBusy)
	case v.Primary:
		return nil, fmt.Errorf("live image of volume %s: %w", id, ErrExist)
	}
	p.pulling[id] = true
	return &receiver{Pool: p, volume: v, dir: dir, source: source, opts: opts}, nil
}

func (r *receiver) close() {
	for _, f := range r.cleanup {
		f()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pulling, r.volume.ID)
}

// fetch requests a delta and calls apply with it.
func (r *receiver) fetch(ctx context.Context, req *Request,
	apply func(*deltaReader) (Snapshot, error)) (Snapshot, error) {
	body, err := r.source(ctx, req)
	if err != nil {
		return Snapshot{}, err
	}
	defer body.Close() // read-only
	d, err := newDeltaReader(body)
	if err != nil {
		return Snapshot{}, err
	}
	defer d.close()
	if req.Snapshot != "" && d.ID != req.Snapshot {
		return Snapshot{}, fmt.Errorf("%w: it is for another snapshot", ErrCorrupt)
	}
	if r.opts.Unit != nil {
		if err := r.opts.Unit(d.Unit); err != nil {
			return Snapshot{}, err
		}
	}
	r.history = d.History
	return apply(d)
}

func (r *receiver) pullSinceBase(ctx context.Context) (Snapshot, error) {
	req := &Request{Snapshot: r.opts.Snapshot}
	byID := map[string]Snapshot{}
	for _, s := range slices.Backward(r.volume.Snapshots) {
		if s.Kind == Base && len(req.Bases) < maxBases {
			req.Bases, byID[s.ID] = append(req.Bases, s.ID), s
		}
	}
	return r.fetch(ctx, req, func(d *deltaReader) (Snapshot, error) {
		base, ok := byID[d.Base]
		if !ok {
			return Snapshot{}, errNoBase
		}
		if d.ID == base.ID && d.ID == req.Bases[0] {
			if _, _, err := d.next(); !errors.Is(err, io.EOF) {
				return Snapshot{}, errors.Join(fmt.Errorf("%w: expected no changes", ErrCorrupt), err)
			}
			return base, nil
		}
		t, err := r.cloneSnapshot(ctx, r.dir, base.Name)
		if err != nil {
			return Snapshot{}, err
		}
		r.cleanup = append(r.cleanup, t.discard)
		return r.apply(ctx, t.File, d, baseFor(d))
	})
}

// pullByHashes works on a file that outlives a failure, so that a long transfer does not start over.
func (r *receiver) pullByHashes(ctx context.Context) (Snapshot, error) {
	path := filepath.Join(r.dir, incomingFile)
	if newest, ok := r.volume.newest(); ok && !exists(path) {
		t, err := r.cloneSnapshot(ctx, r.dir, newest.Name)
		if err != nil {
			return Snapshot{}, err
		}
		defer t.discard()
		if err := r.rename(t.Name(), path); err != nil {
			return Snapshot{}, err
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return Snapshot{}, err
	}
	defer f.Close() // apply syncs
	req, err := r.hashRequest(ctx, f)
	if err != nil {
		return Snapshot{}, err
	}
	return r.fetch(ctx, req, func(d *deltaReader) (Snapshot, error) {
		if d.Base != "" {
			return Snapshot{}, fmt.Errorf("%w: unexpected base", ErrCorrupt)
		}
		return r.apply(ctx, f, d, baseFor(d))
	})
}

func (r *receiver) hashRequest(ctx context.Context, f *os.File) (*Request, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if err := r.dropCache(f); err != nil {
		return nil, err
	}
	hasher, err := r.newBlockHasher(f, info.Size())
	if err != nil {
		return nil, err
	}
	req := &Request{Snapshot: r.opts.Snapshot, HashBlock: hashBlockFor(max(info.Size(), 1))}
	used := 0
	for start := int64(0); start < info.Size(); start += req.HashBlock {
		sum, err := hasher.hash(ctx, span{start, start + req.HashBlock})
		if err != nil {
			return nil, err
		}
		req.Hashes = append(req.Hashes, sum[:]...)
		if !isZero(sum[:]) {
			used = len(req.Hashes)
		}
	}
	req.Hashes = req.Hashes[:used]
	return req, nil
}

// dropCache syncs a file and makes later reads come from the disk.
func (p *Pool) dropCache(f *os.File) error {
	if err := p.syncFile(f); err != nil || p.cfg.Simulated {
		return err
	}
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// written is a range that has been received but not read back yet.
type written struct {
	span
	sum uint64
}

func baseFor(d *deltaReader) Snapshot {
	return Snapshot{ID: d.ID, Name: basePrefix + d.ID, Kind: Base, Time: d.Time}
}

// apply writes a delta to f, and returns s with the name and size under which it can be committed.
func (r *receiver) apply(ctx context.Context, f *os.File, d *deltaReader, s Snapshot) (Snapshot, error) {
	if d.Capacity > r.volume.Capacity {
		_, release, err := r.admit(ctx, r.volume.ID, d.Capacity)
		if err != nil {
			return Snapshot{}, err
		}
		r.cleanup = append(r.cleanup, release)
	}
	if err := errors.Join(f.Truncate(d.Capacity), r.checkHeadroom(ctx)); err != nil {
		return Snapshot{}, err
	}
	for done := false; !done; {
		batch, last, err := r.applyBatch(f, d)
		done = last
		if err == nil {
			err = errors.Join(r.verify(f, batch), ctx.Err())
		}
		if err == nil && !done {
			err = r.checkHeadroom(ctx)
		}
		if err != nil {
			return Snapshot{}, err
		}
	}
	// The name is taken if all blocks of an unchanged volume were compared, or by a snapshot that the primary lacks.
	if exists(snapshotPath(r.dir, s.Name, imageSuffix)) {
		s.Name = fmt.Sprintf("%.100s-%.6s", s.Name, newID())
	}
	info, err := f.Stat()
	if err != nil {
		return Snapshot{}, err
	}
	s.Capacity, s.Used = sizes(info)
	r.image = f.Name()
	return s, nil
}

// applyBatch writes about syncInterval bytes of a delta. done is true at its end.
func (r *receiver) applyBatch(f *os.File, d *deltaReader) (batch []written, done bool, err error) {
	for n := 0; n < syncInterval; {
		s, data, err := d.next()
		switch {
		case errors.Is(err, io.EOF):
			return batch, true, nil
		case err != nil:
		case data == nil:
			err = punchHole(f, s.start, s.end-s.start)
		default:
			_, err = f.WriteAt(data, s.start)
			batch = append(batch, written{s, xxhash.Sum64(data)})
		}
		if err != nil {
			return nil, false, err
		}
		n += max(len(data), blockSize)
		r.copied += int64(len(data))
		if r.opts.Progress != nil {
			r.opts.Progress(r.copied, max(r.copied, d.Size))
		}
		r.step("after record")
	}
	return batch, false, nil
}

// verify syncs f and reads the written ranges back from the disk.
func (r *receiver) verify(f *os.File, batch []written) error {
	if err := r.dropCache(f); err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only avoids reading ahead
	var buf bytes.Buffer
	for _, w := range batch {
		buf.Reset()
		if _, err := buf.ReadFrom(io.NewSectionReader(f, w.start, w.end-w.start)); err != nil {
			return err
		}
		if xxhash.Sum64(buf.Bytes()) != w.sum {
			return fmt.Errorf("%s differs from what was written at offset %d; check the node's disk", f.Name(), w.start)
		}
	}
	return r.dropCache(f)
}
