package alloc

import (
	"testing"

	"github.com/drover-io/drover/api"
)

func TestPortNumberNeedsNoPortBlock(t *testing.T) {
	for _, c := range []struct{ address, spec, local, port string }{
		{"10.64.2.5", "5432", "5432", "5432"},
		{"10.64.2.5", "9000:5432", "9000", "5432"},
		{"10.64.2.5", "http", "", ""},
		{"", "5432", "", ""},
	} {
		local, port, err := parsePortSpec(api.AllocListItem{Address: c.address}, c.spec)
		if local != c.local || port != c.port || (err != nil) != (c.port == "") {
			t.Errorf("%+v: got %q, %q, %v", c, local, port, err)
		}
	}
}
