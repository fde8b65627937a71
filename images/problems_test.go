package images

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestUnusableLoginsAreReported(t *testing.T) {
	type reported struct{ problems, warnings int }
	check := func(c *st.Cluster) reported {
		visible := func(namespace string) bool { return namespace == "default" }
		problems, warnings := Problems(c.Snapshot(), c.Now, visible)
		return reported{len(problems), len(warnings)}
	}
	login := func(namespace, key string) st.Change {
		return st.Row(&state.RegistryLogin{Namespace: namespace, Host: "ghcr.io", DataKey: key})
	}

	st.Check(t, st.Row(&state.DataKey{ID: "own"}), check, st.Cases[reported]{
		{}:            {"usable": login("default", "own"), "hidden": login("other", "lost"), "no logins": nil},
		{problems: 1}: {"without its key": login("default", "lost")},
	})
}
