package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Restore replaces the contents of an unmounted volume with those of a snapshot. It first keeps the present contents
// as the snapshot keepAs, which must not exist, unless that is "". The capacity does not change.
func (p *Pool) Restore(ctx context.Context, id, name, keepAs string) error {
	dir, _, err := p.live(ctx, id)
	if err != nil {
		return err
	}
	t, err := p.cloneSnapshot(ctx, dir, name)
	if err != nil {
		return err
	}
	defer t.discard()
	return p.replaceLive(ctx, id, t, name, keepAs)
}

// Replace is like Restore for the contents that fill writes to an empty directory. When they are complete, it calls
// finish, which installs them by calling its argument.
func (p *Pool) Replace(ctx context.Context, id string, fill func(dir string) error,
	finish func(install func(keepAs string) error) error) error {
	v, dir, err := p.prepareReplace(ctx, id)
	if err != nil {
		return err
	}

	t, err := p.buildImage(ctx, dir, v.Capacity, fill)
	if err != nil {
		return err
	}
	defer t.discard()
	return finish(func(keepAs string) error { return p.replaceLive(ctx, id, t, "", keepAs) })
}

// prepareReplace returns a volume and its directory, if the pool could keep its present contents.
func (p *Pool) prepareReplace(ctx context.Context, id string) (v Volume, dir string, err error) {
	if v, err = p.Volume(ctx, id); err != nil {
		return v, "", err
	}
	if dir, _, err = p.live(ctx, id); err != nil {
		return v, "", err
	}
	return v, dir, p.admitReplaced(ctx, dir, "", nil, func() error { return p.checkHeadroom(ctx) })
}

// replaceLive makes t the live image, and the previous one the snapshot keepAs. See admitReplaced for source.
func (p *Pool) replaceLive(ctx context.Context, id string, t tempImage, source, keepAs string) error {
	defer p.locks.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err == nil && keepAs != "" {
		err = p.keepLive(ctx, id, source, keepAs)
	}
	if err != nil {
		return err
	}

	info, err := os.Stat(image)
	if err == nil {
		err = p.extend(t.File, info.Size())
	}
	if err == nil {
		err = p.rename(t.Name(), image)
	}
	if err != nil {
		return err
	}
	return errors.Join(removeIfExists(filepath.Join(dir, damagedFile)), p.resume(dir))
}

// keepLive takes the snapshot keepAs of a live image that is about to be replaced. The caller holds the volume's lock.
func (p *Pool) keepLive(ctx context.Context, id, source, keepAs string) error {
	previous, err := p.cloneLive(ctx, id)
	if err != nil {
		return err
	}
	defer previous.discard()

	dir := filepath.Dir(previous.Name())
	return p.admitReplaced(ctx, dir, source, nil, func() error {
		_, err := p.commitSnapshot(dir, previous.Name(), Snapshot{Name: keepAs, Kind: Manual})
		return err
	})
}

// CheckRestore returns ErrNoSpace if Restore could not keep the present contents of a volume, after those of the
// volumes with the IDs in earlier. name may be "" for Replace.
func (p *Pool) CheckRestore(ctx context.Context, id, name string, earlier []string) error {
	dir, _, err := p.live(ctx, id)
	for _, other := range earlier {
		err = errors.Join(err, CheckName(other))
	}
	if err != nil {
		return err
	}

	// A restore may exceed the budget, but it cannot create its files on a full disk.
	return p.admitReplaced(ctx, dir, name, earlier, func() error {
		t, err := newTempImage(dir)
		if err == nil {
			t.discard()
		} else if errors.Is(err, syscall.ENOSPC) {
			return fmt.Errorf("%w: its disk is full", ErrNoSpace)
		}
		return err
	})
}
