package prereq

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestAPIClients(t *testing.T) {
	for config, want := range map[string]string{
		`volumes = ["/var/run/docker.sock:/var/run/docker.sock:ro"]`: "install Docker or Podman",
		`args = ["http://localhost:8500/v1/kv/app"]`:                 "run Consul",
		`args = ["--consul=172.17.0.1:8500"]`:                        "consul.service.consul:8500",
		`args = ["http://${attr.unique.network.ip-address}:4646"]`:   "${NOMAD_UNIX_ADDR}",
		`args = ["--token-file=/secrets/vault_token"]`:               "no Vault tokens",
		`args = ["--consul=consul.service.consul:8500", "4646"]`:     "",
	} {
		got := slices.DeleteFunc(check(cluster(t, nil), job(t, "app", "", "", config)),
			func(p state.Prerequisite) bool { return p.Kind != kindAPI })
		if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0].Summary, want) {
			t.Errorf("%s: got %+v, want %q", config, got, want)
		}
	}
}

func TestJavaIsMissing(t *testing.T) {
	snap := cluster(t, func(n *state.Node) {
		n.Drivers["exec"] = state.DriverInfo{Detected: true, Healthy: true}
		if n.Name == "n1" {
			n.Attributes["driver.java"] = "1"
		}
	})
	app := job(t, "app", "", "", "")
	task := &app.TaskGroups[0].Tasks[0]
	task.Driver, task.Config = "exec", map[string]any{"command": "java"}
	if got := check(snap, app); len(got) != 1 || !strings.Contains(got[0].Summary, "not found on node n2.") {
		t.Errorf("got %+v", got)
	}
}
