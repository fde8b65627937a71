package ingress

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestIngressTestShowsTheTargetOfARedirect(t *testing.T) {
	redirect := state.Middleware{Redirect: &state.RouteRedirect{Regex: `^http://www\.`, Replacement: "https://"}}
	route := &state.IngressRoute{Route: state.Route{Middlewares: []state.Middleware{redirect}}}
	for url, want := range map[string]bool{"http://www.a.test/x": true, "http://a.test/x": false} {
		var out strings.Builder
		err := WriteTest(&out, &api.IngressTest{URL: url, Route: route})
		if got := strings.Contains(out.String(), "redirected to https://a.test/x."); got != want || err != nil {
			t.Errorf("%s: got %q, %v", url, out.String(), err)
		}
	}
}
