package state

import (
	"testing"
	"time"
)

func TestIntervalSchedule(t *testing.T) {
	j := &Job{Periodic: &Periodic{Spec: "@every 100s", Enabled: true}, Runs: &Runs{Until: 1007}}
	if got := j.Next(time.Unix(1150, 0), 2); len(got) != 2 || got[0].Unix() != 1207 || got[1].Unix() != 1307 {
		t.Errorf("the next runs are %v", got)
	}
	if !j.needsLevel6() {
		t.Error("the job does not need level 6")
	}

	for _, spec := range []string{"@every 0s", "@every 1500ms", "@every 1d"} {
		if _, err := (&Periodic{Spec: spec}).Schedule(); err == nil {
			t.Errorf("%q is accepted", spec)
		}
	}
}
