package pool

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// journalFile lists renames that must all happen. It is in the directory of the volumes.
	journalFile = ".renames.json"
	// journaledName is the name of their sources, without the extension.
	journaledName = tempPrefix + "commit"
)

// Staged is a verified transfer that has not replaced the replica's data yet.
type Staged struct {
	Pulled
	// Record, if set, replaces the volume's record together with its data. See SetRecord.
	Record []byte

	receiver *receiver
}

// Close ends the transfer, and discards it unless it has been committed.
func (s *Staged) Close() { s.receiver.close() }

// Commit makes transfers of distinct volumes the data of their replicas. It affects all of them or none, even if the
// machine loses power.
func (p *Pool) Commit(ctx context.Context, all ...*Staged) error {
	var ids []string
	for _, s := range all {
		ids = append(ids, s.receiver.volume.ID)
	}
	slices.Sort(ids)
	for _, id := range ids {
		defer p.locks.Lock(id)()
	}

	err := p.commitStaged(all)
	if err != nil {
		return err
	}
	for _, s := range all {
		r := s.receiver
		err = errors.Join(err, removeIfExists(filepath.Join(r.dir, incomingFile)), p.PruneBases(ctx, r.volume.ID))
	}
	return err
}

func (p *Pool) commitStaged(all []*Staged) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var renames []renaming
	for _, s := range all {
		r := s.receiver
		if exists(filepath.Join(r.dir, liveFile)) {
			return fmt.Errorf("live image of volume %s: %w", r.volume.ID, ErrExist)
		}

		if r.image != "" {
			if s.Snapshot, err = p.describeLocked(r.dir, s.Snapshot); err != nil {
				return err
			}
			renames = append(renames, renaming{r.image, snapshotPath(r.dir, s.Name, imageSuffix)})
		}

		record := renaming{filepath.Join(r.dir, tempPrefix+recordFile), filepath.Join(r.dir, recordFile)}
		if old, _ := os.ReadFile(record.To); s.Record != nil && !bytes.Equal(old, s.Record) {
			if err := p.writeFile(record.From, s.Record); err != nil {
				return err
			}
			renames = append(renames, record)
		}
	}
	return p.renameAllLocked(renames)
}

// renaming moves a synced file. In the journal, the paths are relative to the directory of the volumes.
type renaming struct{ From, To string }

// renameAllLocked performs all renames or none. If it is interrupted, the next use of the pool completes them.
func (p *Pool) renameAllLocked(renames []renaming) error {
	switch len(renames) {
	case 0:
		return nil
	case 1:
		return p.rename(renames[0].From, renames[0].To)
	}
	if err := p.finishRenames(p.root); err != nil {
		return err
	}

	var journal []renaming
	var moved []string
	for _, r := range renames {
		// Under this name, the file is durable and its creator no longer deletes it.
		from := filepath.Join(filepath.Dir(r.From), journaledName+filepath.Ext(r.From))
		if err := p.renameUnsynced(r.From, from); err != nil {
			return err
		}
		journal = append(journal, renaming{strings.TrimPrefix(from, p.root), strings.TrimPrefix(r.To, p.root)})
		moved = append(moved, from)
	}
	if err := p.syncParents(moved); err != nil {
		return err
	}

	data, err := json.Marshal(journal)
	if err != nil {
		return err
	}
	p.renaming = true
	if err := p.writeFile(filepath.Join(p.root, journalFile), data); err != nil {
		return err
	}
	return p.finishRenames(p.root)
}

// finishRenames carries out the journal, if there is one. The caller holds p.mu.
func (p *Pool) finishRenames(root string) error {
	path := filepath.Join(root, journalFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		p.renaming = false
		return nil
	}
	var journal []renaming
	if err == nil {
		err = json.Unmarshal(data, &journal)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}

	var moved []string
	for _, r := range journal {
		to := filepath.Join(root, r.To)
		if err := p.renameUnsynced(filepath.Join(root, r.From), to); err == nil {
			moved = append(moved, to)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := p.syncParents(moved); err != nil {
		return err
	}

	err = errors.Join(os.Remove(path), p.syncDir(root))
	p.renaming = err != nil
	return err
}
