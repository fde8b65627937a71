package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestDamageBeforeTheFirstVerificationHasNoTime(t *testing.T) {
	if got := verified(0, true, time.Now()); got != "failed" {
		t.Errorf("got %q", got)
	}
}

func TestDamagedBackupIsNotCalledComplete(t *testing.T) {
	if got := listedStatus(api.Backup{Partial: true, Damaged: []string{"cluster"}}); got != "damaged" {
		t.Errorf("it is listed as %q", got)
	}

	fields := statusFields(&api.BackupStatus{Last: 1, Damaged: true}, time.Now())
	if got := strings.Join(fields, " "); !strings.HasSuffix(got, "(damaged) Last Complete never") {
		t.Errorf("the status is %q", got)
	}
}
