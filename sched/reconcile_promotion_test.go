package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestPlanDescribesPromotion(t *testing.T) {
	for auto, want := range map[bool]string{false: "waits for promotion", true: "promotes them once they are healthy"} {
		groups := make([]state.TaskGroup, 2)
		groups[0].Update.Canary, groups[0].Update.AutoPromote = 1, auto
		if got := describePromotion(&state.Job{TaskGroups: groups}); got != want {
			t.Errorf("auto_promote = %t: got %q, want %q", auto, got, want)
		}
	}
}

// TestAutoPromotionWithSurplusCanary scales away the only canary that is not healthy, so that its stop and the
// promotion become due together.
func TestAutoPromotionWithSurplusCanary(t *testing.T) {
	w := newWorld(t, Options{})
	s := story{w: w}
	deploy := func(image string) {
		w.register(job("web", func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Count, g.Tasks[0].Config["image"] = 2, image
			s.updateOf(g, "canary=2 auto_promote")
		}))
		w.converge()
	}
	w.node("a")
	deploy("v1")
	w.syncNodes()
	w.converge()

	deploy("v2")
	healthy := w.latest("web.web[0]")
	w.reportHealth(healthy, state.ClientRunning, state.HealthHealthy)
	s.scale("web", 1)
	w.converge() // fails if a stop is rejected

	for a := range w.snap().Allocs() {
		if a.IsToRun() != (a.ID == healthy.ID) || a.IsToRun() && a.Canary {
			t.Fatalf("got %q, want only the healthy canary, promoted", s.show())
		}
	}
}

// TestCanariesResumeFromZero checks that a job file's count applies to a deployment that was scaled to zero before its
// promotion. Without a slot for a canary, it could never end.
func TestCanariesResumeFromZero(t *testing.T) {
	w := newWorld(t, Options{})
	s := story{t: t, w: w}
	deploy := func(image, count string) {
		w.register(s.job([]string{"web", image, count, "update=canary=1 auto_promote"}, nil))
	}
	w.node("a")
	deploy("image=v1", "count=2")
	s.pass(5 * time.Second)
	deploy("image=v2", "count=2")
	s.scale("web", 0)
	s.pass(5 * time.Second)

	deploy("image=v2", "count=1")
	s.pass(10 * time.Second)
	want := "web: 1 healthy (1 of version 3); version 3 is successful"
	if got := s.availability(); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
