package routeurl

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRouteURLs(t *testing.T) {
	got := Of([]state.IngressRoute{
		{Route: state.Route{Rule: "Host(`a.test`)", Entry: state.EntryHTTPS}},
		{Route: state.Route{Rule: "Host(`a.test`) || Host(`b.test`) && PathPrefix(`/api`) && !Path(`/api/x`)"}},
		{Route: state.Route{Rule: "PathPrefix(`/docs`)"}},
		{Route: state.Route{Rule: "HostRegexp(`^x[0-9]+`)"}},
		{TCP: 5432},
		{Route: state.Route{Rule: "Host(`c.test`)", Entry: "admin/any"}},
		{Route: state.Route{Rule: "Host(`d.test`)", Entry: "lan/https"}},
		{Route: state.Route{Rule: "Host(`e.test`)", Entry: "unread/http"}},
		{Route: state.Route{Entry: "admin/udp"}},
	}, []state.EntryPoint{{Name: "admin", Ports: []int{8443}, TLS: true}, {Name: "lan", Ports: []int{80, 443}}})
	want := []string{
		"http://<any node>/docs", "http://b.test/api", "http://e.test:<port of unread>", "https://a.test",
		"https://c.test:8443", "https://d.test", "tcp://<any node>:5432", "udp://<any node>:8443",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
