package runtime

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestPassingScriptsResumeAtDifferentTimes(t *testing.T) {
	script := &state.ServiceCheck{Type: state.CheckScript, Interval: time.Hour}
	a, b := resumeDelay(script, state.CheckPassing), resumeDelay(script, state.CheckPassing)
	if a == b || max(a, b) > maxResumeDelay {
		t.Errorf("two passing scripts resume after %s and %s", a, b)
	}
	if d := resumeDelay(script, state.CheckCritical); d != 0 {
		t.Errorf("a failing script resumes after %s", d)
	}
}
