package agent

import "testing"

func TestLinksKeepAnAddressThatIsConfiguredForTheAPI(t *testing.T) {
	for _, c := range []struct {
		server     bool
		http, want string
	}{
		{true, "10.0.0.1:4646", "203.0.113.7:4646"},
		{true, "100.64.0.1:4646", "100.64.0.1:4646"},
		{true, "drover.example.com:443", "drover.example.com:443"},
		{false, "10.0.0.1:4646", "10.0.0.1:4646"},
	} {
		a := &Agent{addrs: addrs{http: c.http, hostIP: "10.0.0.1"}}
		a.cfg.PublicAddress, a.cfg.Server.Enabled = "203.0.113.7", c.server
		if got := a.externalAddr(); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
