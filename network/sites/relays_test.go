package sites

import (
	"testing"

	"github.com/drover-io/drover/state"
)

// register registers a node in the site of the same name. Nodes whose names start with "r" are public.
func register(id string, failingPaths ...string) state.RegisterNode {
	n := &state.Node{
		ID: id, Name: id, Site: id, Datacenter: "dc1", NodePool: "default", Region: "global", PeerAddr: id + ":4647",
		HostIP: "10.0.0.1", MTU: 1500, Level: state.MaxLevel, Boot: 1,
	}
	if id[0] == 'r' {
		n.PublicAddress = "203.0.113.7"
	}
	for _, peer := range failingPaths {
		n.Conditions = append(n.Conditions, state.Condition{Code: state.ConditionPodPathFailing, Subject: peer})
	}
	return state.RegisterNode{Node: n}
}

func status(id, status string) state.Command {
	return state.SetNodeStatus{Term: 1, Changes: []state.NodeStatusChange{{NodeID: id, Boot: 1, Status: status}}}
}

func TestDecide(t *testing.T) {
	type commands = []state.Command
	const down, disconnected = state.NodeStatusDown, state.NodeStatusDisconnected
	unencrypted, inSite := register("r2"), register("r3")
	unencrypted.Node.Attributes = map[string]string{state.AttrUnencrypted: "no module"}
	inSite.Node.Site = "b"
	approve := func(id string) state.Command { return state.ApproveRelay{NodeID: id, Approved: true} }

	for name, c := range map[string]struct {
		changes       commands
		want, settled string
	}{
		"working":           {nil, "r2", "r2"},
		"down":              {commands{status("r2", down)}, "r1", "r1"},
		"agent stopped":     {commands{status("r2", disconnected)}, "r2", "r2"},
		"withdrawn":         {commands{state.ApproveRelay{NodeID: "r2"}}, "r1", "r1"},
		"without WireGuard": {commands{unencrypted}, "r1", "r1"},
		"none left":         {commands{status("r2", down), status("r1", disconnected)}, "", ""},
		"in one site":       {commands{status("r2", down), inSite, approve("r3")}, "r3", "r3"},
		"unreachable":       {commands{register("a", "r2")}, "r1", "r1"},
		"stale report":      {commands{register("a", "r2"), status("a", down)}, "r2", "r2"},
		"UDP blocked":       {commands{register("a", "r1", "r2", "b"), register("b", "a")}, "r2", "r2"},
		"not forwarding":    {commands{register("a", "b"), register("b", "a")}, "r2", "r1"},
	} {
		store := state.NewStore()
		for i, cmd := range append(commands{
			state.Lead{NodeID: "r1"}, state.RaiseLevel{Term: 1, Level: state.MaxLevel},
			register("a"), register("b"), register("r0"), register("r1"), register("r2"), approve("r1"), approve("r2"),
			state.SetRelays{Term: 1, Relays: []state.Relay{{A: "a", B: "b", NodeID: "r2"}}},
		}, c.changes...) {
			if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
				t.Fatal(err)
			}
		}

		for settled, want := range map[bool]string{false: c.want, true: c.settled} {
			got := ""
			for _, r := range ChooseRelays(store.Snapshot(), settled) {
				got += r.NodeID
			}
			if got != want {
				t.Errorf("%s, settled %t: relay %q, want %q", name, settled, got, want)
			}
		}
	}
}
