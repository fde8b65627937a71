package upgradeleader

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// withWorker returns an upgrade to the binary "new" that has one node.
func withWorker(status state.UpgradeStatus, worker state.UpgradeNodeStatus) *state.Upgrade {
	return &state.Upgrade{ID: "u", Status: status, BatchSize: 1, Files: []state.UpgradeFile{{Digest: "new"}},
		Nodes: []state.UpgradeNode{{ID: "w", Status: worker}}}
}

// afterReport returns the upgrade after its only node has sent a report twice.
func afterReport(u state.Upgrade, r api.UpgradeReport) state.Upgrade {
	for range 2 {
		update, _ := decide(&u, 0, map[string]*Machine{"w": {ID: "w"}}, map[string]observation{"w": {report: &r}}, 1)
		u.Status, u.Reason, u.Version = update.Status, update.Reason, update.Version
		if len(update.Nodes) > 0 {
			u.Nodes = update.Nodes
		}
	}
	return u
}

func TestRollbackNamesNodesThatKeepTheNewBinary(t *testing.T) {
	const done, manual = state.UpgradeNodeDone, state.UpgradeNodeManual
	for name, c := range map[string]struct {
		report api.UpgradeReport
		want   state.UpgradeNodeStatus
	}{
		"rolled back":             {api.UpgradeReport{ID: "u", Status: done, Digest: "old"}, done},
		"upgraded by hand":        {api.UpgradeReport{ID: "u", Status: done, Digest: "new"}, manual},
		"refuses, never upgraded": {api.UpgradeReport{Refusal: "no", Digest: "old"}, done},
		"refuses, upgraded":       {api.UpgradeReport{Refusal: "no", Digest: "new"}, manual},
	} {
		u := withWorker(state.UpgradePreparing, state.UpgradeNodePending)
		u.Rollback = true
		if got := afterReport(*u, c.report).Nodes[0].Status; got != c.want {
			t.Errorf("%s: the node is %s, want %s", name, got, c.want)
		}
	}
}

func TestAFailureAfterFinalizationEndsWithAManualUpgrade(t *testing.T) {
	u := withWorker(state.UpgradeFinalized, state.UpgradeNodeFailed)
	if settled(u, u.Nodes[0]) {
		t.Fatal("the leader would notice neither a manual upgrade of the node nor its removal")
	}

	for digest, want := range map[string]state.UpgradeNodeStatus{
		"old": state.UpgradeNodeFailed, "new": state.UpgradeNodeDone,
	} {
		got := afterReport(*u, api.UpgradeReport{ID: "u", Status: state.UpgradeNodeFailed, Digest: digest})
		if got.Nodes[0].Status != want || (got.Reason == "") != (want == state.UpgradeNodeDone) {
			t.Errorf("with the %s binary, got %+v, want a node that is %s", digest, got, want)
		}
	}
}

func TestARepeatedUpgradeHasTheVersionOfItsServers(t *testing.T) {
	u := withWorker(state.UpgradePreparing, state.UpgradeNodePending)
	u.Nodes[0].Server = true

	report := api.UpgradeReport{ID: "u", Status: state.UpgradeNodeDone, Digest: "new", Version: "0.5.1"}
	if got := afterReport(*u, report).Version; got != report.Version {
		t.Errorf("got the version %q, want %q", got, report.Version)
	}
}

func TestASlowLeaderIsNotSkipped(t *testing.T) {
	machines := map[string]*Machine{"w": {ID: "w", Server: true, Voter: true, Leader: true, CaughtUp: true}}
	for status, node := range map[state.UpgradeStatus]state.UpgradeNodeStatus{
		state.UpgradePreparing: state.UpgradeNodePending, state.UpgradeRunning: state.UpgradeNodeVerified,
	} {
		got, _ := decide(withWorker(status, node), 0, machines, map[string]observation{"w": {unreachable: true}}, 1)
		if got.Status != status || got.Reason == "" {
			t.Errorf("got %+v, want an upgrade that is still %s, with a reason", got, status)
		}
	}
}

func TestNodeThatRejoinsAfterFinalizationIsNotRemoved(t *testing.T) {
	u := withWorker(state.UpgradeFinalized, state.UpgradeNodeRemoved)
	for digest, want := range map[string]state.UpgradeNodeStatus{
		"old": state.UpgradeNodeManual, "new": state.UpgradeNodeDone,
	} {
		if got := afterReport(*u, api.UpgradeReport{Digest: digest}).Nodes[0].Status; got != want {
			t.Errorf("with the %s binary, the node is %s, want %s", digest, got, want)
		}
	}
}

func TestCollectedWorkerIsNotDowngraded(t *testing.T) {
	d := &decision{Upgrade: *withWorker(state.UpgradeFinalized, state.UpgradeNodeDone)}
	d.Nodes[0].From = "0.5.0"
	for version, manual := range map[string]bool{"0.5.0": false, "0.7.0": true} {
		got := d.manualReason(&state.UpgradeNode{Unreachable: true}, &api.UpgradeReport{Version: version})
		if (got != "") != manual {
			t.Errorf("version %s: got the reason %q", version, got)
		}
	}
}
