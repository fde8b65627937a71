package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPassiveClusterIsReported(t *testing.T) {
	type reported struct{ problems, warnings int }
	check := func(c *st.Cluster) reported {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out = new(state.Overview)
		o.checkPassive()
		return reported{len(o.out.Problems), len(o.out.Warnings)}
	}

	st.Check(t, nil, check, st.Cases[reported]{
		{}:            {"active": nil},
		{problems: 1}: {"without backups": st.Passive},
		{warnings: 1}: {"with backups": st.All(st.Passive, st.Row(&state.BackupSettings{Location: "/backups"}))},
	})
}
