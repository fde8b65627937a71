package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
)

// Tags returns the tags of a snapshot, in the order of Source.Tags.
func (r *Repository) Tags(ctx context.Context, snapshot string) ([]string, error) {
	var s Snapshot
	err := r.query(ctx, &s, "cat", "snapshot", snapshot)
	return s.Tags, err
}

// Diff counts the files whose presence, type or contents differ between two snapshots, and returns the first path.
func (r *Repository) Diff(ctx context.Context, a, b string) (count int, first string, err error) {
	finished := false
	out := &lineWriter{line: func(line []byte) {
		var m struct {
			Type string `json:"message_type"`
			Path string
		}
		_ = json.Unmarshal(line, &m) // other lines have no type

		switch m.Type {
		case "change":
			count, first = count+1, cmp.Or(first, m.Path)
		case "statistics":
			finished = true
		}
	}}

	err = r.run(ctx, command{args: []string{"diff", "--no-lock", "--json", a, b}, stdout: out})
	if err == nil && !finished {
		err = errors.New("restic diff: its output has no result")
	}
	return count, first, err
}
