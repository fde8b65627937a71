package netsync

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestHostGateway(t *testing.T) {
	got := withHostGateway([]string{"a:host-gateway", "b=host-gateway", "host-gateway:10.0.0.9"}, "192.0.2.1")
	if want := []string{"a:192.0.2.1", "b=192.0.2.1", "host-gateway:10.0.0.9"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDNSServersOnTheNode(t *testing.T) {
	for written, want := range map[string]string{
		"172.17.0.1":                        state.ResolverAddr,
		"172.26.64.1 169.254.1.1 10.0.0.53": state.ResolverAddr + " 10.0.0.53",
		"192.0.2.1 10.0.0.53":               "192.0.2.1 " + state.ResolverAddr + " 10.0.0.53",
		"10.0.0.53":                         "10.0.0.53",
	} {
		if got := strings.Join(withClusterResolver(strings.Fields(written), "192.0.2.1"), " "); got != want {
			t.Errorf("%s becomes %s, want %s", written, got, want)
		}
	}
}
