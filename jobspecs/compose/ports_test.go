package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// webGroup converts a service named web and another one, given their keys, and returns web's group and the notes.
func webGroup(t *testing.T, web, other string) (*state.TaskGroup, string) {
	t.Helper()
	dir := t.TempDir()
	file := fmt.Sprintf("name: p\nservices:\n  web: {image: a, %s}\n  other: {image: a, %s}\n", web, other)
	r, err := Convert(t.Context(), Input{Dir: dir, JobDir: dir, Files: []Source{{"compose.yml", []byte(file)}}})
	if err != nil {
		t.Fatal(err)
	}

	job, diags := jobspecs.Parse(jobspecs.Source{Name: "job.nomad.hcl", Data: r.Job}, jobspecs.Inputs{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	return job.Group("web"), fmt.Sprint(r.Notes)
}

func TestPortBindings(t *testing.T) {
	for _, c := range []struct{ ports, want, note string }{
		{`"53:53", "53:53/udp"`, "[:53:53/]", ""},
		{`"80:80", "80:81/udp"`, "[:80:80/tcp :80:81/udp]", ""},
		{`"80:80", "81:80", "80"`, "[:80:80/tcp :81:80/tcp :0:80/tcp]", ""},
		{`"0.0.0.0:80:80", "[::]:80:80"`, "[:80:80/tcp]", ""},
		{`"127.0.0.1:80:80", "192.0.2.5:80:80", "80:80/udp"`,
			"[loopback:80:80/tcp 192.0.2.5:80:80/tcp :80:80/udp]", ""},
		{`{name: web UI, published: "80", target: 80}`, "[:80:80/tcp]", ""},
		{`"80:80", "80:81"`, "[:80:80/tcp]", "not forwarded to 81"},
		{`"99:99/udp"`, "[:99:99/udp]", "need different nodes"},
	} {
		g, notes := webGroup(t, "ports: ["+c.ports+"]", `ports: ["99:99"]`)
		var got []string
		for _, p := range slices.Concat(g.Networks[0].ReservedPorts, g.Networks[0].DynamicPorts) {
			if p.To == 0 {
				p.To = p.Value
			}
			got = append(got, fmt.Sprintf("%s:%d:%d/%s", p.HostNetwork, p.Value, p.To, p.Protocol))
		}

		if fmt.Sprint(got) != c.want || !strings.Contains(notes, c.note) || !g.UsesDockerDNS() {
			t.Errorf("%s: got %v and %s, want %s, %q and docker_dns", c.ports, got, notes, c.want, c.note)
		}
	}
}

func TestRoutePort(t *testing.T) {
	const routed = "labels: [traefik.enable=true], "
	for keys, want := range map[string]string{
		"":                              "7000",
		routed:                          "",
		routed + `ports: ["9000:9000"]`: "",
		routed + `expose: [9000, 53/udp, 8000-8010]`: "8000",
	} {
		g, _ := webGroup(t, keys, `environment: {URL: "http://web:7000"}`)
		if got := g.Services[0].PortLabel; got != want {
			t.Errorf("%s: port %q, want %q", keys, got, want)
		}
	}
}

func TestAddressNotes(t *testing.T) {
	const host = "network_mode: host, "
	for _, c := range []struct{ note, with, without string }{
		{"expects on its host", host, ""},
		{"expects on its host", `extra_hosts: ["h:host-gateway"]`, `extra_hosts: ["h:192.0.2.1"]`},
		{"is not the node's", host + "volumes: [/data]", host},
	} {
		for keys, want := range map[string]bool{c.with: true, c.without: false} {
			if _, notes := webGroup(t, keys, "network_mode: none"); strings.Contains(notes, c.note) != want {
				t.Errorf("%s: got %s, want %q: %t", keys, notes, c.note, want)
			}
		}
	}
}

// TestOrdinaryProjectHasNoNotes checks that what holds for every project is left to the manual.
func TestOrdinaryProjectHasNoNotes(t *testing.T) {
	if _, notes := webGroup(t, `ports: ["80:80"], mem_limit: 1g`, "restart: always"); notes != "[]" {
		t.Errorf("got %s", notes)
	}
}
