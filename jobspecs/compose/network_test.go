package compose

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/jobspecs"
)

func TestNetworks(t *testing.T) {
	const file = `name: p
services:
  web:
    image: a
    ports: ["192.0.2.5:80:8080", "127.0.0.1:81:8081", "9000"]
    links: ["my_db:database"]
    extra_hosts: ["host.docker.internal:host-gateway"]
  my_db: {image: a, container_name: pg.local, expose: ["5432"]}
  agent: {image: a, network_mode: host}
  helper: {image: a, network_mode: "service:agent"}
  alone: {image: a, network_mode: none, ports: ["82:82"]}
`
	dir := t.TempDir()
	r, err := Convert(t.Context(), Input{Dir: dir, JobDir: dir, Files: []Source{{"compose.yml", []byte(file)}}})
	if err != nil {
		t.Fatal(err)
	}
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "job.nomad.hcl", Data: r.Job}, jobspecs.Inputs{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	for name, want := range map[string]string{ // modes, static ports, dynamic ports, aliases
		"web": "[bridge] [{http 80 8080 192.0.2.5 tcp} {web 81 8081 loopback tcp}] " +
			"[{http-9000 0 9000  tcp}] [web]",
		"my_db": "[bridge] [] [] [my_db pg.local database]",
		"agent": "[host] [] [] []",
		"alone": "[none] [] [] []",
	} {
		g := job.Group(name)
		var aliases []string
		for _, s := range g.Services {
			aliases = append(aliases, s.Aliases...)
		}
		n := g.Networks[0]
		if got := fmt.Sprint(g.NetworkModes(), n.ReservedPorts, n.DynamicPorts, aliases); got != want {
			t.Errorf("group %s: %s, want %s", name, got, want)
		}
	}
	hosts := job.Group("web").Tasks[0].Config["extra_hosts"]
	if got := fmt.Sprint(hosts); got != "[host.docker.internal:"+nodeAddress+"]" {
		t.Errorf("extra_hosts = %s", got)
	}
	if len(r.Agent) > 0 {
		t.Errorf("an address needs agent configuration:\n%s", r.Agent)
	}
}
