package health

import (
	"slices"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/network/portcheck"
	"github.com/drover-io/drover/state"
)

func TestClosedWireGuardPortIsAProblem(t *testing.T) {
	c := st.New(t, func(c *st.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		a.Number, a.MTU = 1, 1500
		b.Number, b.MTU = 2, 1500
		a.Attributes = map[string]string{portcheck.AttrUnreached: "b"}
	})
	o := newOverview(Input{Snap: c.Snapshot()})
	o.out = &state.Overview{}
	o.checkEncryption(slices.Collect(o.snap.Nodes()))

	if len(o.out.Problems) != 1 || len(o.out.Warnings) != 0 {
		t.Fatalf("problems %+v, warnings %+v", o.out.Problems, o.out.Warnings)
	}
	for _, want := range []string{"UDP port 4791", "from a to b", "No result from b"} {
		if why := o.out.Problems[0].Why; !strings.Contains(why, want) {
			t.Errorf("%q lacks %q", why, want)
		}
	}
}
