package runtime

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"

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
	v := &serviceReader{table: func() *state.NetTable { return table }}
	alloc := &state.Alloc{AllocGroup: &state.AllocGroup{Namespace: "default"}}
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
		found, _ := got.([]ServiceInstance)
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
