package pool

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// History returns the snapshots that users see, which are those that are not of kind Base, oldest first.
func (v Volume) History() []Snapshot {
	all := slices.DeleteFunc(slices.Clone(v.Snapshots), func(s Snapshot) bool { return s.Kind == Base || s.ID == "" })
	slices.SortStableFunc(all, func(a, b Snapshot) int { return a.Time.Compare(b.Time) })
	return all
}

func (v Volume) byID(id string) (Snapshot, bool) {
	for _, s := range v.Snapshots {
		if s.ID == id && id != "" {
			return s, true
		}
	}
	return Snapshot{}, false
}

// PullHistory copies one of the snapshots that Stage has listed, unless the replica has it. It returns
// ErrNoSpace if the snapshot does not fit.
func (p *Pool) PullHistory(ctx context.Context, id string, want Snapshot, source Source, opts PullOptions) error {
	r, err := p.newReceiver(ctx, id, source, opts)
	if err != nil {
		return err
	}
	defer r.close()
	if _, ok := r.volume.byID(want.ID); ok {
		return nil
	}
	if err := r.checkReceivable(ctx, want, 0); err != nil {
		return fmt.Errorf("copy snapshot %s: %w", want.Name, err)
	}

	// The closest snapshot in time has the most blocks in common, which then need no space here either.
	bases := slices.Clone(r.volume.Snapshots)
	slices.SortStableFunc(bases, func(a, b Snapshot) int {
		return cmp.Compare(a.Time.Sub(want.Time).Abs(), b.Time.Sub(want.Time).Abs())
	})
	req := &Request{Snapshot: want.ID}
	for _, s := range bases[:min(len(bases), maxBases-1)] {
		req.Bases = append(req.Bases, s.ID)
	}
	if current, ok := r.volume.Replicated(); ok {
		req.Bases = append(req.Bases, current.ID)
	}
	_, err = r.fetch(ctx, req, func(d *deltaReader) (Snapshot, error) {
		base, ok := r.volume.byID(d.Base)
		if !ok {
			return want, errNoBase
		}
		if err := r.checkReceivable(ctx, want, d.Size); err != nil {
			return want, err
		}
		t, err := r.cloneSnapshot(ctx, r.dir, base.Name)
		if err != nil {
			return want, err
		}
		defer t.discard()
		s, err := r.apply(ctx, t.File, d, want)
		if err != nil {
			return want, err
		}
		return s, r.admitReceived(ctx, s, func() error {
			return p.commitStaged([]*Staged{{Pulled: Pulled{Snapshot: s}, receiver: r}})
		})
	})
	if err != nil {
		return fmt.Errorf("copy snapshot %s: %w", want.Name, err)
	}
	return nil
}
