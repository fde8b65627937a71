//go:build linux

package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/hostports"
)

func TestWebServerIsAWarning(t *testing.T) {
	nginx := hostports.Listener{
		Socket:    hostports.Socket{Port: hostports.Port{Number: 80, Protocol: "tcp"}},
		Processes: []hostports.Process{{Name: "nginx", PID: 7}},
	}
	isIngress := func(f api.Finding) bool { return f.Check == NameIngress }
	if slices.ContainsFunc(Check(Spec{}, Facts{}), isIngress) {
		t.Error("a machine without a web server has a finding")
	}

	all := Check(Spec{}, Facts{WebPorts: []hostports.Listener{nginx, nginx}}) // one for each address family
	i := slices.IndexFunc(all, isIngress)
	if i < 0 {
		t.Fatalf("no finding names the web server: %v", all)
	}
	if f := all[i]; f.Status != api.FindingWarning || !strings.HasPrefix(f.Message, "port 80/tcp belongs to nginx, ") ||
		!slices.Equal(f.Commands, []string{"drover ingress take-port 80"}) {
		t.Errorf("got %+v", f)
	}
}
