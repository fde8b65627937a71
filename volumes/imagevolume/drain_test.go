package imagevolume

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestUnsavedDirectories(t *testing.T) {
	reports := func(s *submission) {
		s.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
			"main": {State: state.TaskRunning, StartedAt: 1, ImageVolumes: state.ImageVolumesKept},
		})
	}
	db := []string{"/db"}

	for name, c := range map[string]struct {
		edit     func(*submission)
		declared []string // nil if the node does not answer
		want     bool
	}{
		"directory":          {declared: db, want: true},
		"no VOLUME":          {declared: []string{}},
		"only logs":          {edit: reports, declared: []string{"/var/log/app"}},
		"has its volume":     {edit: withVolume, declared: db},
		"lacks one of two":   {edit: withVolume, declared: []string{"/db", "/wal"}, want: true},
		"unknown":            {},
		"unknown, reported":  {edit: reports, want: true},
		"cannot gain one":    {edit: func(s *submission) { s.Job.TaskGroups[0].Count = 3 }, declared: db},
		"before finalizing":  {edit: func(s *submission) { s.Level = 7 }, declared: db},
		"the job is stopped": {edit: func(s *submission) { s.Job.Stop = true }, declared: db},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSubmission(t)
			if c.edit != nil {
				c.edit(s)
			}

			unsaved := func(o Occupant) bool { return o.Unsaved(c.declared, c.declared != nil) }
			if got := slices.ContainsFunc(Occupants(s.Snapshot(), "a"), unsaved); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
