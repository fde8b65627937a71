package upgradeleader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// rollingUpgrade holds the arguments of decide.
type rollingUpgrade struct {
	state.Upgrade
	generation uint64
	machines   map[string]*Machine
	seen       map[string]observation
}

// newRollingUpgrade returns a running upgrade whose machines are all ready to restart. The first server leads.
func newRollingUpgrade(servers, workers string) *rollingUpgrade {
	u := &rollingUpgrade{
		Upgrade:  state.Upgrade{ID: "u", Status: state.UpgradeRunning, BatchSize: 2},
		machines: map[string]*Machine{}, seen: map[string]observation{},
	}
	for i, id := range strings.Split(servers+workers, "") {
		server := i < len(servers)
		u.machines[id] = &Machine{ID: id, Name: id, Server: server, Voter: server, CaughtUp: server, Leader: i == 0}
		u.Nodes = append(u.Nodes, state.UpgradeNode{ID: id, Server: server})
		u.set(id, state.UpgradeNodeVerified)
	}
	return u
}

// set gives some nodes a status, which they also report.
func (u *rollingUpgrade) set(ids string, status state.UpgradeNodeStatus) {
	for i, n := range u.Nodes {
		if strings.Contains(ids, n.ID) {
			u.Nodes[i].Status = status
			u.seen[n.ID] = observation{report: &api.UpgradeReport{ID: u.ID, Status: status}}
		}
	}
}

// after returns the IDs of the nodes that match after one decision.
func (u *rollingUpgrade) after(match func(state.UpgradeNode) bool) (ids string) {
	update, _ := decide(&u.Upgrade, u.generation, u.machines, u.seen, 1)
	for _, n := range u.Nodes {
		if i := slices.IndexFunc(update.Nodes, func(o state.UpgradeNode) bool { return o.ID == n.ID }); i >= 0 {
			n = update.Nodes[i]
		}
		if match(n) {
			ids += n.ID
		}
	}
	return ids
}

func isRestarting(n state.UpgradeNode) bool { return n.Status == state.UpgradeNodeRestarting }

func TestRestartKeepsQuorum(t *testing.T) {
	for _, c := range []struct{ servers, behind, nonVoters, done, want string }{
		{servers: "a", want: "a"},
		{servers: "ab", want: "b"},
		{servers: "abc", want: "b"},
		{servers: "abc", behind: "b", want: "b"},
		{servers: "abc", behind: "c"},
		{servers: "abc", behind: "c", done: "bc"},
		{servers: "abcd", behind: "c"},
		{servers: "abcd", behind: "c", nonVoters: "b", want: "b"},
		{servers: "abcd", behind: "d", nonVoters: "d", want: "b"},
		{servers: "abcde", behind: "c", want: "b"},
		{servers: "abcde", behind: "cd"},
		{servers: "abcde", behind: "c", nonVoters: "de"},
	} {
		u := newRollingUpgrade(c.servers, "")
		u.set(c.done, state.UpgradeNodeDone)
		for id, m := range u.machines {
			m.CaughtUp, m.Voter = !strings.Contains(c.behind, id), !strings.Contains(c.nonVoters, id)
		}

		if got := u.after(isRestarting); got != c.want {
			t.Errorf("%+v: %q restarts", c, got)
		}
	}
}

func TestNextRestarts(t *testing.T) {
	for name, c := range map[string]struct {
		want   string
		change func(*rollingUpgrade)
	}{
		"one follower":        {"b", func(*rollingUpgrade) {}},
		"then the leader":     {"a", func(u *rollingUpgrade) { u.set("bc", state.UpgradeNodeDone) }},
		"then a batch":        {"xy", func(u *rollingUpgrade) { u.set("abc", state.UpgradeNodeDone) }},
		"rollback":            {"xy", func(u *rollingUpgrade) { u.Rollback = true }},
		"restart in progress": {"c", func(u *rollingUpgrade) { u.set("c", state.UpgradeNodeRestarting) }},
		"order in transit":    {"c", func(u *rollingUpgrade) { u.Nodes[2].Status = state.UpgradeNodeRestarting }},
		"no response":         {"", func(u *rollingUpgrade) { delete(u.seen, "b") }},
		"not verified":        {"", func(u *rollingUpgrade) { u.set("b", state.UpgradeNodePending) }},
		"other attempt":       {"", func(u *rollingUpgrade) { u.seen["b"].report.ID = "earlier" }},
		"failed node":         {"", func(u *rollingUpgrade) { u.set("z", state.UpgradeNodeFailed) }},
		"failed upgrade":      {"", func(u *rollingUpgrade) { u.Status = state.UpgradeFailed }},
		"restored cluster":    {"", func(u *rollingUpgrade) { u.generation++ }},
		"refusing server":     {"", func(u *rollingUpgrade) { u.seen["c"].report.Refusal = "no" }},
		"refusing worker":     {"b", func(u *rollingUpgrade) { u.seen["z"].report.Refusal = "no" }},
		"still preparing": {"", func(u *rollingUpgrade) {
			u.Status = state.UpgradePreparing
			u.set("z", state.UpgradeNodePending)
		}},
	} {
		u := newRollingUpgrade("abc", "xyz")
		c.change(u)
		if got := u.after(isRestarting); got != c.want {
			t.Errorf("%s: %q restart, want %q", name, got, c.want)
		}
	}
}

func TestRestartExtendsLeases(t *testing.T) {
	for servers, want := range map[string]string{"abc": "b", "ab": "bx", "a": "ax"} {
		u := newRollingUpgrade(servers, "xy")
		u.machines["x"].singletons = true
		if got := u.after(func(n state.UpgradeNode) bool { return n.ExtendLeases && n.LeasesUntil > 1 }); got != want {
			t.Errorf("with the servers %s, the leases of %q are extended, want %q", servers, got, want)
		}
	}
}

func TestExtensionLastsUntilTheNodeGivesItUp(t *testing.T) {
	for name, c := range map[string]struct {
		node   state.UpgradeNode
		report *api.UpgradeReport
		want   string
	}{
		"given up":      {state.UpgradeNode{LeasesUntil: 9}, &api.UpgradeReport{}, ""},
		"still held":    {state.UpgradeNode{LeasesUntil: 9}, &api.UpgradeReport{LeasesExtended: true}, "a"},
		"still offered": {state.UpgradeNode{LeasesUntil: 9, ExtendLeases: true}, &api.UpgradeReport{}, "a"},
		"no response":   {state.UpgradeNode{LeasesUntil: 9}, nil, "a"},
		"expired":       {state.UpgradeNode{LeasesUntil: 1}, nil, ""},
	} {
		u := newRollingUpgrade("a", "")
		c.node.ID, c.node.Status = "a", state.UpgradeNodeDone
		u.Nodes[0], u.seen["a"] = c.node, observation{report: c.report}

		if got := u.after(func(n state.UpgradeNode) bool { return n.LeasesUntil != 0 }); got != c.want {
			t.Errorf("%s: the leases of %q are extended, want %q", name, got, c.want)
		}
	}
}

func TestRestoreDelaysSingletons(t *testing.T) {
	ruledOut := &leaseSurvey{generation: 1, enoughServers: true}
	for name, c := range map[string]struct {
		survey *leaseSurvey
		change st.Change
		want   bool
	}{
		"ruled out":       {ruledOut, nil, false},
		"restored again":  {ruledOut, st.Restored, true},
		"no survey":       {nil, st.Elapsed(restoreWait - 1), true},
		"must have ended": {nil, st.Elapsed(restoreWait), false},
		"too few servers": {&leaseSurvey{generation: 1}, nil, true},
		"extended":        {&leaseSurvey{generation: 1, enoughServers: true, extended: true}, nil, true},
	} {
		cluster := st.New(t, st.Restored, c.change)
		controller := New(Config{Now: func() int64 { return cluster.Now }})
		controller.survey.Store(c.survey)

		if got := controller.DelaysSingletons(cluster.Snapshot()); got != c.want {
			t.Errorf("%s: DelaysSingletons() = %t, want %t", name, got, c.want)
		}
	}
}

func TestSurveyRemembersEarlierRounds(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cluster, servers := st.New(t, st.Restored), []*Machine{{ID: "a", Server: true}}
		survey := new(leaseSurvey)
		round := func(name string, r api.UpgradeReport, want bool) {
			snap := cluster.Snapshot()
			survey = survey.updated(snap, servers, map[string]observation{"a": {report: &r}}, time.Now())
			if got := survey.clear(snap); got != want {
				t.Errorf("%s: clear() = %t, want %t", name, got, want)
			}
		}

		round("extended", api.UpgradeReport{LeasesExtended: true}, false)
		round("the task may be stopping", api.UpgradeReport{}, false)
		time.Sleep(state.LeaseFenceAfter + 1)
		round("the task has stopped", api.UpgradeReport{}, true)

		cluster.Add(&state.Upgrade{Status: state.UpgradeRunning})
		round("the state has an upgrade", api.UpgradeReport{}, false)
	})
}

func TestSurveyNeedsHalfOfTheEarlierServers(t *testing.T) {
	var servers []*Machine
	cluster := st.New(t, st.Restored)
	for _, id := range strings.Split("abcde", "") {
		cluster.Add(&state.TrustedNode{NodeID: id, Server: true})
		servers = append(servers, &Machine{ID: id, Server: true})
	}

	snap, seen := cluster.Snapshot(), map[string]observation{}
	for _, m := range servers {
		seen[m.ID] = observation{report: &api.UpgradeReport{}}
		if got := new(leaseSurvey).updated(snap, servers, seen, time.Now()).clear(snap); got != (len(seen) >= 2) {
			t.Errorf("after %d of 5 responses, clear() = %t", len(seen), got)
		}
	}
}

func TestUpgradeCompletesOnlyIfItsNodesReturn(t *testing.T) {
	for node, want := range map[state.UpgradeNodeStatus]state.UpgradeStatus{
		state.UpgradeNodeDone:       state.UpgradeComplete,
		state.UpgradeNodeVerified:   state.UpgradeRunning,
		state.UpgradeNodeRestarting: state.UpgradeFailed,
	} {
		u := withWorker(state.UpgradeRunning, node)
		got, _ := decide(u, 0, map[string]*Machine{"w": {ID: "w"}}, nil, int64(restartWindow(u))+1)
		if got.Status != want {
			t.Errorf("with a silent node that is %s, the upgrade is %s, want %s", node, got.Status, want)
		}
	}
}
