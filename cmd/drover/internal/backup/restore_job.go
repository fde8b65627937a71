package backup

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// restoreJob restores the volumes that a stopped job writes to, all from one backup.
func (r *restore) restoreJob(ctx context.Context, c *api.Client) error {
	stored, _, err := c.Job(ctx, r.job, api.QueryOptions{})
	if err != nil {
		return err
	}
	j := stored.Job
	if !j.Stop {
		return fmt.Errorf("nothing was restored because job %q is not stopped\n  Run %s first", j.ID,
			wording.InlineCommand("job stop", j.Namespace, j.ID))
	}

	backups, _, err := c.Backups(ctx, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return err
	}
	b, names, err := chooseForJob(backups, j, r.req.At)
	if err != nil {
		return err
	}
	if earlier, found := consistentBefore(backups, b, names, j.Namespace, r.req.At); found {
		fmt.Fprintf(r.app.Err, "Warning: the job's volumes may be inconsistent in backup %s, so the newest consistent "+
			"backup, %s, is used; for the newer data, add --at %[1]s.\n", b.ID, earlier.ID)
		b = earlier
	}
	for _, use := range j.VolumeUses() {
		if !use.ReadOnly && !use.Dynamic && !slices.Contains(names, use.Name) {
			fmt.Fprintf(r.app.Err, "Warning: volume %s is not in backup %s, and stays as it is.\n", use.Name, b.ID)
		}
	}

	done := []api.BackupRestore{}
	for _, name := range names {
		if slices.ContainsFunc(done, func(other api.BackupRestore) bool { return other.Name == name }) {
			continue // it was restored together with another one
		}

		unit, err := r.restoreUnit(ctx, c, j.Namespace, name, b)
		if err != nil && len(done) > 0 {
			return fmt.Errorf("%w\n  The job's volumes may not match until you repeat the command with --at %s. So "+
				"far:\n%s", err, b.ID, describeRestored(done))
		} else if err != nil {
			return err
		}
		done = append(done, unit...)
	}

	return r.out.Print(r.app.Out, done, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s\nTo start the job, run %s.\n", describeRestored(done),
			wording.InlineCommand("job start", j.Namespace, j.ID))
		return err
	})
}

// restoreUnit restores a volume, and returns its restore with those of the volumes that are written together with it.
func (r *restore) restoreUnit(ctx context.Context, c *api.Client, namespace, name string,
	b api.Backup) ([]api.BackupRestore, error) {
	req := &api.BackupRestoreRequest{At: b.Time}
	res, err := c.RestoreBackup(ctx, name, req, api.WriteOptions{Namespace: namespace})
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(res.Warning) {
		fmt.Fprintf(r.app.Err, "Warning: %s.\n", strings.TrimSpace(line))
	}

	if res, err = r.wait(ctx, c, res); err != nil {
		return nil, err
	}
	return r.unitOf(ctx, c, res), nil
}

// chooseForJob returns the newest backup up to a time, which may be 0, that has volumes to which a job writes, and
// their names. It refuses one that failed to save any of them.
func chooseForJob(backups []api.Backup, j *state.Job, at int64) (api.Backup, []string, error) {
	uses := j.VolumeUses()
	for _, b := range slices.Backward(backups) {
		tooNew := at != 0 && b.Time-b.Time%int64(time.Second) > at // users see whole seconds
		if tooNew || b.Foreign {
			continue
		}

		var names []string
		for _, v := range b.Volumes {
			writes := func(use state.VolumeUse) bool {
				matches, _ := path.Match(use.Name, v.Name) // an invalid pattern matches nothing
				return !use.ReadOnly && (use.Name == v.Name || (use.Dynamic && matches))
			}
			if v.Namespace != j.Namespace || !slices.ContainsFunc(uses, writes) {
				continue
			}
			if v.Error != "" || v.Snapshot == "" {
				return b, nil, fmt.Errorf("nothing was restored because backup %s could not save volume %s\n  Choose "+
					"another backup with --at, or restore each volume with --volume", b.ID, v.Name)
			}
			names = append(names, v.Name)
		}
		if len(names) > 0 {
			return b, names, nil
		}
	}
	return api.Backup{}, nil, fmt.Errorf("no backup has a volume that job %q writes to\n  See `drover backup list`",
		j.ID)
}

// consistentBefore returns the newest backup before b that has saved all of some volumes consistently. It finds none
// unless one of them is inconsistent in b, or if at names b.
func consistentBefore(backups []api.Backup, b api.Backup, names []string, namespace string,
	at int64) (_ api.Backup, found bool) {
	count := func(b api.Backup, matches func(state.BackupVolume) bool) (n int) {
		for _, v := range b.Volumes {
			if v.Namespace == namespace && slices.Contains(names, v.Name) && matches(v) {
				n++
			}
		}
		return n
	}

	named := at != 0 && at/int64(time.Second) == b.Time/int64(time.Second)
	if named || count(b, state.BackupVolume.Partial) == 0 {
		return b, false
	}

	saved := func(v state.BackupVolume) bool { return v.Consistent() && v.Error == "" }
	for _, earlier := range slices.Backward(backups) {
		if earlier.Time < b.Time && !earlier.Foreign && count(earlier, saved) == len(names) {
			return earlier, true
		}
	}
	return b, false
}

func describeRestored(restores []api.BackupRestore) string {
	var lines []string
	for _, res := range restores {
		lines = append(lines, "Restored "+restoreText(&res)+"."+previousText(&res))
	}
	return strings.Join(lines, "\n")
}
