package compose

import (
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// neverRestarts reports whether a service has restarts disabled.
func neverRestarts(s *service) bool {
	if p := deployOf(s).RestartPolicy; p != nil {
		return p.Condition == "none"
	}
	return s.Restart == types.RestartPolicyNo && s.hook == ""
}

// restart writes the task's restart block. Compose's "always" needs none, because it is the default.
func restart(s *service, b *body) {
	p := deployOf(s).RestartPolicy
	_, times, limited := strings.Cut(s.Restart, "on-failure:")
	switch {
	case neverRestarts(s):
		b.Block("restart").Set("attempts", 0)
	case p != nil:
		restartPolicy(p, b)
	case limited:
		r := b.Block("restart")
		r.SetExpr("attempts", times)
	}
}

func restartPolicy(p *types.RestartPolicy, b *body) {
	if p.MaxAttempts == nil && p.Delay == nil && p.Window == nil {
		return
	}
	const interval = 30 * time.Minute // the default of restart.interval
	r := b.Block("restart")
	attempts := 2
	delay := 15 * time.Second
	window := interval
	if p.MaxAttempts != nil {
		attempts = int(min(*p.MaxAttempts, 10_000)) // capped by min
		r.Set("attempts", attempts)
	}
	if p.Delay != nil {
		delay = time.Duration(*p.Delay)
		r.Set("delay", delay)
	}
	if p.Window != nil {
		window = max(time.Duration(*p.Window), 5*time.Second)
	}
	if window = max(window, time.Duration(attempts)*delay); window != interval {
		r.Set("interval", window)
	}
}
