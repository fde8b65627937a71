package upgrades

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/domain/upgrade"
	"github.com/drover-io/drover/state"
)

// A node that the snapshot lacks joins again, and so looks like a new one.
func TestSurveyCountsTheReportOfANewMember(t *testing.T) {
	snap := state.NewStore().Snapshot().Refounded(state.TrustedNode{NodeID: "n"}, "epoch", 1, 1)

	for report, want := range map[upgrade.Report]bool{{}: true, {ID: "u"}: false, {LeasesExtended: true}: false} {
		seen := map[string]observation{"n": {report: &report}}
		survey := leaseSurvey{}.updated(snap, []*Machine{{ID: "n"}}, seen, time.Now())
		if got := survey.clear(); got != want {
			t.Errorf("after the report %+v, clear() = %t, want %t", report, got, want)
		}
	}
}
