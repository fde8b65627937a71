package backup

import (
	"testing"
	"time"
)

func TestDamageBeforeTheFirstVerificationHasNoTime(t *testing.T) {
	if got := verified(0, true, time.Now()); got != "failed" {
		t.Errorf("got %q", got)
	}
}
