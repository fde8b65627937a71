package soak

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

func TestLastingFailureMustBeReported(t *testing.T) {
	type seconds struct{ from, to float64 }
	for name, c := range map[string]struct {
		failing, silent    seconds
		violated, reported bool
	}{
		"short failure":        {failing: seconds{0, 25}, silent: seconds{0, 99}},
		"reported in time":     {failing: seconds{0, 99}, silent: seconds{0, 29}, reported: true},
		"reported late":        {failing: seconds{0, 99}, silent: seconds{0, 31}, violated: true},
		"report ends too soon": {failing: seconds{0, 99}, silent: seconds{35, 99}, violated: true, reported: true},
		"failure starts late":  {failing: seconds{35, 99}, silent: seconds{0, 99}, violated: true},
	} {
		simtime.Test(t, func(t *testing.T) {
			w := &faultWatch{start: time.Now()}
			failDuring := func(s seconds) func(context.Context) error {
				return func(context.Context) error {
					if now := time.Since(w.start).Seconds(); s.from <= now && now < s.to {
						return errors.New("failed")
					}
					return nil
				}
			}
			w.check = failDuring(c.silent)

			err := w.run(t.Context(), probe{"requests", failDuring(c.failing)})
			if (err != nil) != c.violated || w.reported.IsZero() == c.reported {
				t.Errorf("%s: got %v, reported at %v", name, err, w.reported)
			}
		})
	}
}

func TestOnlyProblemsOfMachinesNameANode(t *testing.T) {
	problems := []state.Problem{
		{Subject: state.Subject{Type: "job", Name: "web"}, Why: "Task main on m1 has failed."},
		{Subject: state.Subject{Type: "node", Name: "m10"}},
	}
	if namesNode(problems, "m1") || !namesNode(problems, "m10") {
		t.Error("want m10 to be named, but not m1")
	}
}
