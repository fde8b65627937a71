package regions

import (
	"strings"
	"testing"
)

func TestBlockedFailoverIsNotReportedAsWorking(t *testing.T) {
	got := Failover{Port: 80, Region: "us", Unreachable: true, Blocked: true}.String()
	if !strings.Contains(got, "cannot send traffic") {
		t.Errorf("got %q", got)
	}
}
