package volume

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestForcedDetachReportsWhatIsLeft(t *testing.T) {
	claims := func(s string) map[string]*state.CSIClaim {
		v := &state.CSIVolume{Claims: []state.CSIClaim{
			{NodeName: "n1", State: s, Allocs: []string{"0123456789"}, Problem: "refused"}}}
		return claimsOn(&api.VolumeView{Volume: &state.Volume{CSI: v}}, "n1")
	}
	for _, c := range []struct{ before, after, want string }{
		{state.CSIClaimAttached, "", "drover alloc status 01234567\n"},
		{state.CSIClaimAttached, state.CSIClaimFenced, "has not confirmed"},
		{state.CSIClaimDetaching, state.CSIClaimAbandoned, "has not detached it: refused"},
		{state.CSIClaimAbandoned, "", "no longer tries"},
	} {
		var out strings.Builder
		writeUndone(&out, claims(c.before), claims(c.after), true)
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: got %q", c, out.String())
		}
	}
}
