package origin

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestKeepNamedAddresses(t *testing.T) {
	const address, name, main = "10.8.0.1", "ip-10-8-0-1", "192.168.5.2"
	job := func(network string) *state.Job {
		ports := []state.Port{{Label: "http", Value: 9000, HostNetwork: network}}
		return &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Networks: []state.Network{{ReservedPorts: ports}}}}}
	}

	for situation, c := range map[string]struct {
		stored   string
		networks map[string]string
		want     string
	}{
		"configured":           {name, map[string]string{name: address, address: address}, name},
		"an older agent":       {name, map[string]string{name: address}, name},
		"another machine":      {name, map[string]string{name: main}, name},
		"the wrong range":      {name, map[string]string{name: main, address: address}, address},
		"no longer configured": {name, map[string]string{address: address}, address},
		"published elsewhere":  {"", map[string]string{name: address}, address},
	} {
		j := job(address)
		KeepNamedAddresses(j, job(c.stored), slices.Values([]*state.Node{{HostNetworks: c.networks}}))
		if got := j.TaskGroups[0].HostNetworks()[0]; got != c.want {
			t.Errorf("%s: got %s, want %s", situation, got, c.want)
		}
	}
}
