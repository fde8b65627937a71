package runtime

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestTemplatesFindServices: templates read who serves, and only a change of what they read has them looked at again.
func TestTemplatesFindServices(t *testing.T) {
	web := state.NetService{Namespace: "default", Name: "web", Number: 1, Endpoints: []state.Endpoint{
		{AllocID: "a", Node: 1, Port: 20001, Tags: "blue\nfast"},
		{AllocID: "b", Node: 1, Slot: 2, Port: 80, Tags: "green"}}}
	update := &state.NetUpdate{Index: 1, Whole: true, Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes:    []state.NetNode{{Number: 1, Name: "m1", HostIP: netip.MustParseAddr("10.0.0.1")}},
		Services: []state.NetService{web}}
	var table *state.NetTable
	v := &serviceReader{table: func() *state.NetTable { return table }}
	alloc := &state.Alloc{AllocGroup: &state.AllocGroup{Namespace: "default"}}
	if _, err := v.read(alloc, "service", []string{"web"}, false); !errors.Is(err, ErrUnavailable) {
		t.Errorf("before the servers said anything: %v", err)
	}
	table, _ = table.With(update)
	for question, want := range map[string]string{
		"service web":             "10.0.0.1:20001 10.64.2.2:80",
		"service fast.web|any":    "10.0.0.1:20001",
		"nomadService green.web":  "10.64.2.2:80",
		"nomadService 5 key web":  "10.0.0.1:20001 10.64.2.2:80",
		"nomadService 1 key none": "",
	} {
		words := strings.Fields(question)
		got, err := v.read(alloc, words[0], words[1:], false)
		found, _ := got.([]ServiceInstance)
		var places []string
		for _, i := range found {
			text, _ := json.Marshal(i.Port)
			places = append(places, i.Address+":"+string(text))
		}
		if len(places) == 2 && places[0] > places[1] { // the order is that of the key
			places[0], places[1] = places[1], places[0]
		}
		if strings.Join(places, " ") != want || err != nil {
			t.Errorf("%s: %v, %v, want %s", question, places, err, want)
		}
	}
	if v.changed() {
		t.Error("nothing has changed")
	}
	table, _ = table.With(&state.NetUpdate{Services: []state.NetService{{Namespace: "default", Name: "other"}}})
	if v.changed() {
		t.Error("nobody asked for what has changed")
	}
	web.Endpoints = web.Endpoints[:1]
	table, _ = table.With(&state.NetUpdate{Services: []state.NetService{web}})
	if !v.changed() {
		t.Error("an allocation has left, and templates are not told")
	}
}
