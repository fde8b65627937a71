package backupleader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// comparisons tracks the requests to compare a backup with its snapshots.
type comparisons struct {
	waiting atomic.Int32 // calls of Compare; nodes compare what they save while there is one
	equal   sync.Map     // by repository, the last restic snapshot that a node has found equal
}

func (c *comparisons) record(repository string, saved api.SavedVolume) {
	if saved.Compared {
		c.equal.Store(repository, saved.Snapshot)
	}
}

// Compare takes a backup that nodes compare with its snapshots before they release them. It returns an entry for each
// volume that differs or could not be saved. Either makes the backup partial.
func (s *Service) Compare(ctx context.Context) (*api.BackupComparison, []api.BackupVerifyError, error) {
	snap := s.cfg.Store.Snapshot()
	if snap.BackupSettings().Location == "" {
		return nil, nil, errNotConfigured()
	}
	inPool := func(v source) bool { return v.entry.Type == api.VolumeTypePool }
	if !slices.ContainsFunc(slices.Concat(units(snap)...), inPool) {
		return nil, nil, errNothingToCompare()
	}

	s.comparisons.waiting.Add(1)
	defer s.comparisons.waiting.Add(-1)
	b, err := s.Create(ctx)
	if err != nil {
		return nil, nil, err
	}
	return s.comparisons.result(b)
}

func (c *comparisons) result(b *state.Backup) (*api.BackupComparison, []api.BackupVerifyError, error) {
	result := &api.BackupComparison{Backup: b.ID}
	var failed []api.BackupVerifyError
	for _, v := range b.Volumes {
		switch equal, _ := c.equal.Load(v.Repository); {
		case v.Error != "":
			failed = append(failed, api.BackupVerifyError{
				Repository: v.Repository, Namespace: v.Namespace, Volume: v.Name, Error: v.Error,
			})
		case v.Type != api.VolumeTypePool:
			result.Live++
		case equal == v.Snapshot:
			result.Equal++
		default:
			return nil, nil, api.NewError(api.CodeConflict, "try again",
				"node %.8s has saved volume %s without comparing it", v.NodeID, v.Name)
		}
	}

	if result.Equal == 0 && len(failed) == 0 {
		return nil, nil, errNothingToCompare()
	}
	return result, failed, nil
}

func errNothingToCompare() error {
	return api.NewError(api.CodeConflict, "run `drover backup verify` without --compare",
		"backups include no pool volume, and other volumes have no snapshot to compare with")
}
