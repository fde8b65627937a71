package runtime

import (
	"cmp"
	"context"
	"slices"

	"github.com/drover-io/drover/internal/tasklog"
)

// TaskLogs lists the logs on this node by allocation and task, including those of ended allocations.
func (r *Runner) TaskLogs() []tasklog.Info {
	r.mu.Lock()
	defer r.mu.Unlock()

	var logs []tasklog.Info
	for _, a := range r.allocs {
		rec := a.record()
		if rec == nil {
			continue
		}
		for _, t := range rec.group().Tasks {
			runs := rec.Tasks[t.Name].Runs
			if runs == 0 || t.LogConfig.Disabled {
				continue
			}
			last, _ := a.logIndex(t.Name).before(1 << 62)
			logs = append(logs, tasklog.Info{
				AllocID: a.id, Namespace: rec.Job.Namespace, JobID: rec.Job.ID, Group: rec.group().Name, Task: t.Name,
				Sizes: last.Sizes, RunStart: a.logIndex(t.Name).runStart(runs), Finished: rec.Ended,
			})
		}
	}

	slices.SortFunc(logs, func(a, b tasklog.Info) int {
		return cmp.Or(cmp.Compare(a.AllocID, b.AllocID), cmp.Compare(a.Task, b.Task))
	})
	return logs
}

// ReadTaskLog returns the lines of both streams that follow from: at most budget bytes, but at least one line if there
// is one. It returns ErrNotFound if the allocation or task is not on this node.
func (r *Runner) ReadTaskLog(allocID, task string, from tasklog.Offsets, budget int) (tasklog.Batch, error) {
	batch := tasklog.Batch{Next: from}
	var all []tasklog.Line
	for i, kind := range []LogKind{Stdout, Stderr} {
		l, err := r.OpenLog(allocID, task, kind)
		if err != nil {
			return batch, err
		}
		first, _, err := l.Range()
		if err != nil {
			return batch, err
		}
		batch.Skipped[i], batch.Next[i] = max(0, first-from[i]), max(first, from[i])

		lines, _, err := l.Lines(context.Background(), batch.Next[i], 1<<62, l.Over())
		if err != nil {
			return batch, err
		}
		for _, line := range lines {
			all = append(all, tasklog.Line{Time: line.Time, Stream: tasklog.Stream(i), Text: line.Text, End: line.End})
		}
	}

	slices.SortStableFunc(all, func(a, b tasklog.Line) int { return cmp.Compare(a.Time, b.Time) })
	for _, line := range all {
		budget -= int(line.End - batch.Next[line.Stream])
		if budget < 0 && len(batch.Lines) > 0 {
			break
		}
		batch.Lines = append(batch.Lines, line)
		batch.Next[line.Stream] = line.End
	}
	return batch, nil
}
