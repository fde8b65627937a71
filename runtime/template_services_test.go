package runtime

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// TestTemplatesFindServices checks that templates list ready instances and re-render only when a service that they read
// changes.
func TestTemplatesFindServices(t *testing.T) {
	web := state.NetService{Namespace: "default", Name: "web", Number: 1, Endpoints: []state.Endpoint{
		{AllocID: "a", Node: 1, Port: 20001, Tags: "blue\nfast"},
		{AllocID: "b", Node: 1, Slot: 2, Port: 80, Tags: "green"}}}
	update := &state.NetUpdate{Index: 1, Whole: true, Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes:    []state.NetNode{{Number: 1, Name: "m1", HostIP: netip.MustParseAddr("10.0.0.1")}},
		Services: []state.NetService{web}}
	var table *state.NetTable
	v := &serviceReader{table: func() *state.NetTable { return table }, digests: &serviceDigests{}}
	alloc := &state.Alloc{AllocNode: &state.AllocNode{}, AllocGroup: &state.AllocGroup{Namespace: "default"}}
	if _, err := v.read(alloc, "service", []string{"web"}, false); !errors.Is(err, ErrUnavailable) {
		t.Errorf("without a service table: %v", err)
	}
	table, _ = table.With(update)
	for call, want := range map[string]string{
		"service web":             "10.0.0.1:20001 10.64.2.2:80",
		"service fast.web|any":    "10.0.0.1:20001",
		"nomadService green.web":  "10.64.2.2:80",
		"nomadService 5 key web":  "10.0.0.1:20001 10.64.2.2:80",
		"nomadService 1 key none": "",
	} {
		words := strings.Fields(call)
		got, err := v.read(alloc, words[0], words[1:], false)
		found, _ := got.([]templates.Instance)
		var addrs []string
		for _, i := range found {
			text, _ := json.Marshal(i.Port)
			addrs = append(addrs, i.Address+":"+string(text))
		}
		if len(addrs) == 2 && addrs[0] > addrs[1] { // the order depends on the key
			addrs[0], addrs[1] = addrs[1], addrs[0]
		}
		if strings.Join(addrs, " ") != want || err != nil {
			t.Errorf("%s: %v, %v, want %s", call, addrs, err, want)
		}
	}
	if v.changed() {
		t.Error("changed() = true without a change")
	}
	table, _ = table.With(&state.NetUpdate{Services: []state.NetService{{Namespace: "default", Name: "other"}}})
	if v.changed() {
		t.Error("changed() = true for a service that was not read")
	}
	web.Endpoints = web.Endpoints[:1]
	table, _ = table.With(&state.NetUpdate{Services: []state.NetService{web}})
	if !v.changed() {
		t.Error("changed() = false after an instance was removed")
	}
}

// TestServiceFunctions renders the service and node functions from a service table.
func TestServiceFunctions(t *testing.T) {
	web := state.NetService{Namespace: "default", Name: "web", Number: 1,
		Endpoints: []state.Endpoint{
			{AllocID: "a", Index: 0, Node: 2, Port: 20001, Tags: "fast\nblue"},
			{AllocID: "c", Index: 2, Node: 1, Slot: 2, Port: 80, HostPort: 20003, Tags: "blue", Details: 1},
			{AllocID: "d", Index: 3, Node: 1, Port: 20004, HostPort: 443, Details: 2},
		},
		Catalog: &state.NetCatalog{
			Unready: []state.Endpoint{{AllocID: "b", Index: 1, Node: 1, Port: 20002}},
			Details: []state.InstanceDetails{
				{JobID: "j", Group: "g", PortLabel: "http", Meta: map[string]string{"shard": "2"}},
				{JobID: "j", Group: "g", Weight: 5},
				{JobID: "j", Group: "g", Address: "example.org",
					Checks: []state.InstanceCheck{{Name: "up", Status: "warning"}}},
			},
		}}
	table := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{
			{Number: 1, Name: "m1", ID: "id1", Datacenter: "east", HostIP: netip.MustParseAddr("10.0.0.1")},
			{Number: 2, Name: "m2", ID: "id2", Datacenter: "west", HostIP: netip.MustParseAddr("10.0.0.2")},
		},
		Services: []state.NetService{
			{Namespace: "default", Name: "idle"}, web,
			{Namespace: "other", Name: "hidden", Endpoints: []state.Endpoint{{AllocID: "x", Node: 2}}},
		}}
	alloc := &state.Alloc{AllocNode: &state.AllocNode{NodeID: "id2"},
		AllocGroup: &state.AllocGroup{Namespace: "default"}}
	ids := func(call string) string { return "{{ range " + call + " }}{{ .AllocID }}{{ end }}" }
	for text, want := range map[string]string{
		ids(`service "web"`):                     "ca",
		ids(`connect "web~_agent"`):              "ac",
		ids(`service "web|any"`):                 "bcda",
		ids(`service "web" "passing,warning"`):   "cda",
		ids(`service "web|critical"`):            "b",
		ids(`service "fast.web?ns=default"`):     "a",
		ids(`service "web@east"`):                "c",
		ids(`service "web@consul"`):              "ca",
		ids(`service "hidden"`):                  "",
		ids(`nomadService "web@global"`):         "abcd",
		`{{ len (nomadService 2 "key" "web") }}`: "2",
		`{{ service "hidden?ns=other" }}`:        "error",
		`{{ index (nomadService "web") 0 | toJSON }}`: `{"ID":"_nomad-task-a-group-g-web-http","Name":"web","Node":"id2",` +
			`"Address":"10.0.0.2","Port":20001,"Datacenter":"west","Tags":["blue","fast"],"JobID":"j","AllocID":"a"}`,
		`{{ range service "web|any" }}{{ .Node }} {{ .Address }}:{{ .Port }} {{ .Status }} {{ .ServiceMeta.shard }};{{ end }}`: "" +
			"m1 10.0.0.1:20002 critical 2;m1 10.64.2.2:80 passing ;m1 example.org:443 warning ;m2 10.0.0.2:20001 " +
			"passing 2;",
		`{{ range service "web" }}{{ .NodeAddress }}:{{ .Port }} {{ .Weights.Passing }};{{ end }}`:                        "10.0.0.1:20003 5;10.0.0.2:20001 1;",
		`{{ range service "web|warning" }}{{ range .Checks }}{{ .Name }} {{ .Status }}{{ end }}{{ end }}`:                 "up warning",
		`{{ range $k, $v := service "web" | byTag }}{{ $k }}={{ len $v }} {{ end }}`:                                      "blue=2 fast=1 ",
		`{{ range $k, $v := service "web" | byPort }}{{ $k }} {{ end }}`:                                                  "80 20001 ",
		`{{ range $k, $v := service "web" | byMeta "shard|int,x" }}{{ $k }} {{ end }}`:                                    "00000__no_x_ 00002__no_x_ ",
		`{{ services | toJSON }} {{ services "@east" }} {{ len (nomadServices | byTag) }}`:                                `[{"Name":"web","Tags":["blue","fast"]}] [{web [blue]}] 2`,
		`{{ datacenters }} {{ range nodes "~_agent" }}{{ .Node }} {{ end }}{{ len (nodes "@east") }}`:                     "[east west] m2 m1 1",
		`{{ with node }}{{ .Node.Address }} {{ range .Services }}{{ .Service }}{{ end }}{{ end }} {{ (node "no").Node }}`: "10.0.0.2 web <nil>",
	} {
		v := &serviceReader{table: func() *state.NetTable { return table }, digests: &serviceDigests{}}
		out, err := templates.Template{Text: text}.Render(t.Context(),
			func(function string, args ...string) (any, error) {
				return v.read(alloc, function, args, false)
			})
		if got := string(out.Text); (err != nil) != (want == "error") || err == nil && got != want {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got, err, want)
		}
	}

	table.Unroutable = true
	for field, want := range map[string]string{"Address": "10.0.0.2;", "NodeAddress": "10.0.0.1;10.0.0.2;"} {
		v := &serviceReader{table: func() *state.NetTable { return table }, digests: &serviceDigests{}}
		read := func(function string, args ...string) (any, error) { return v.read(alloc, function, args, false) }
		text := `{{ range service "web" }}{{ .` + field + ` }};{{ end }}`
		if out, err := (templates.Template{Text: text}).Render(t.Context(), read); string(out.Text) != want {
			t.Errorf("%s without a pod network: got %q, %v, want %q", field, out.Text, err, want)
		}
	}
}
