package agent

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/nodes/machineid"
	"github.com/drover-io/drover/state"
)

func TestOnlyAServerOfTheOriginalRestoresInPlace(t *testing.T) {
	a := &Agent{self: new(self), opts: Options{MachineID: "machine"}}
	a.cfg.DataDir = t.TempDir()
	member := state.TrustedNode{NodeID: "c", Key: "key", Server: true}
	owner := func(m machineid.Machine) st.Change {
		return func(*st.Cluster) { a.saveMachine(machineid.Record{NodeID: "c", Owner: m}) }
	}

	base := st.All(st.Row(&state.Keyring{}), st.Row(&member), owner(machineid.Machine{PeerAddr: "c:4647"}))
	inPlace := func(c *st.Cluster) bool { return a.restoresInPlace(c.Snapshot(), member, "c:4647") }
	st.Check(t, base, inPlace, st.Cases[bool]{
		true: {"former server": nil},
		false: {
			"new machine":            func(c *st.Cluster) { c.Delete(&member) },
			"server of a rehearsal":  st.Passive,
			"copy at a new address":  owner(machineid.Machine{PeerAddr: "original:4647"}),
			"copy with another card": owner(machineid.Machine{PeerAddr: "c:4647", MAC: "02:00:00:00:00:01"}),
		},
	})
}
