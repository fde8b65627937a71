package prereq

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestSatisfyingValue(t *testing.T) {
	for _, c := range [][3]string{
		{"regexp", "^(web|app)-[0-9]{2}$", "web-11"}, {"regexp", "(?i)worker.*", "worker"}, {"regexp", ".*", ""},
		{"regexp", "(", ""}, {">", "3", "4"}, {"<", "3", "2"}, {">", "b", ""}, {"version", ">= 1.2, < 2", "1.2"},
		{"semver", "> 1.2.0", ""}, {"=", "${meta.other}", ""},
	} {
		got, known := satisfyingValue(state.Constraint{Operand: c[0], RTarget: c[1]})
		if known != (c[2] != "") || known && got != c[2] {
			t.Errorf("%s %s: got %q, %t, want %q", c[0], c[1], got, known, c[2])
		}
	}
}

func TestAddressNeedsNoConfiguration(t *testing.T) {
	web := job(t, "web", "", "network {\nport \"http\" { host_network = \"10.8.0.1\" }\n}", "")
	got := check(cluster(t, nil), web)
	if len(got) != 1 || got[0].Config != "" || !strings.Contains(got[0].Summary, "the address 10.8.0.1") {
		t.Errorf("without the address: got %+v", got)
	}

	hasAddress := func(n *state.Node) { n.HostNetworks = map[string]string{"10.8.0.1": "10.8.0.1"} }
	if got := check(cluster(t, hasAddress), web); len(got) > 0 {
		t.Errorf("with the address: got %+v", got)
	}
}

func TestDistinctMeta(t *testing.T) {
	got := check(cluster(t, nil), job(t, "db", `constraint { distinct_property = "${meta.rack}" }`, "count = 2", ""))
	if len(got) != 1 || loadConfig(t, got).Client.Meta["rack"] != "VALUE" {
		t.Errorf("got %+v", got)
	}
}

func TestOwnerOfNewVolume(t *testing.T) {
	for user, want := range map[string]string{"472": " --uid 472", "70:71": " --uid 70 --gid 71", "0": "", "www": ""} {
		app := job(t, "app", "", volume("data"), "")
		task := &app.TaskGroups[0].Tasks[0]
		task.User, task.VolumeMounts = user, []state.VolumeMount{{Volume: "data", Destination: "/data"}}
		if got := check(cluster(t, nil), app)[0].Command; got != "drover volume create data --node n1"+want {
			t.Errorf("user %s: got %s", user, got)
		}
	}
}
