package migrate

import (
	"cmp"
	"regexp"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestAdviceNamesTheClientWithTheData(t *testing.T) {
	clients := []nomadClient{
		{Name: "a", Status: "ready", HostVolumes: map[string]nomadHostVolume{"both": {Path: "/a"},
			"one": {Path: "/one"}, "db[0]": {Path: "/db0"}}},
		{Name: "b", Status: "down", HostVolumes: map[string]nomadHostVolume{"both": {Path: "/b"},
			"db[1]": {Path: "/db1", ID: "dynamic"}}},
	}
	mounts := func(fields string) string { return `"Volumes": {"v": {"Name": "v", "Source": ` + fields + `}}` }
	moved := api.VolumeView{Volume: &state.Volume{Name: "one", Namespace: "default"}, Type: api.VolumeTypeHost,
		NodeNames: []string{"a"}}
	created := api.VolumeView{Volume: moved.Volume, Type: api.VolumeTypeCreated, NodeName: "n1"}
	foreign := moved
	foreign.Volume = &state.Volume{Name: "one", Namespace: "bank"}

	for _, tt := range []struct {
		group, config, ranOn, want string
		inDrover                   []api.VolumeView
	}{
		{group: mounts(`"one"`), want: "client a, in /one"},
		{group: mounts(`"one"`), inDrover: []api.VolumeView{moved}, want: "^$"},
		{group: mounts(`"one"`), inDrover: []api.VolumeView{moved, created}, want: "^Warning: duplicate.* on n1"},
		{group: mounts(`"one"`), inDrover: []api.VolumeView{foreign}, want: "share --with default one --namespace bank"},
		{group: mounts(`"both"`), ranOn: "b", want: `^[^/]*/b \(the client is down.*also declared on Nomad client a`},
		{group: mounts(`"both"`), want: "clients a and b, and no allocation"},
		{group: mounts(`"none"`), want: "No client"},
		{group: `"Count": 2, ` + mounts(`"db", "PerAlloc": true`), want: `a, in /db0.*host_volume "db\[1\]".*/db1`},
		{group: mounts(`"ebs", "Type": "csi"`), want: "register it"},
		{group: `"EphemeralDisk": {"Sticky": true}`, ranOn: "a", want: "sticky.*client a"},
		{config: `, "volumes": ["/srv/x:/x", "/etc/localtime:/t", "local/y:/y"]`, ranOn: "a",
			want: "mounts /srv/x from Nomad client a"},
		{config: `, "mount": [{"type": "bind", "source": "/srv/y", "target": "/y"}]`, want: "mounts /srv/y from"},
		{config: `, "mount": [{"source": "pg", "target": "/y"}]`, ranOn: "b", want: `Docker volume "pg".*client b`},
		{config: `, "volumes": ["pg:/y"]`, want: "directory of the task"},
	} {
		spec, _, err := convertJob([]byte(`{"ID": "j", "TaskGroups": [{"Name": "g", ` + cmp.Or(tt.group, `"Count": 1`) +
			`, "Tasks": [{"Name": "t", "Driver": "docker", "Config": {"image": "i:1"` + tt.config + `}}]}]}`))
		if err != nil {
			t.Fatal(err)
		}
		j := &nomadJob{Namespace: "default", spec: spec, object: &object{}}
		if tt.ranOn != "" {
			j.allocs = []nomadAlloc{{Name: "j.g[0]", TaskGroup: "g", NodeName: tt.ranOn}}
		}

		got := ""
		for _, p := range (&storage{clients: clients, volumes: tt.inDrover}).needs(j) {
			got += p.Summary + p.Config + p.Command
		}
		if !regexp.MustCompile("(?s)" + tt.want).MatchString(got) {
			t.Errorf("%s%s: got %q, want %q", tt.group, tt.config, got, tt.want)
		}
	}
}
