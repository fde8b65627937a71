package state

import "testing"

func TestServersAreToldFromOneShotGroups(t *testing.T) {
	ports := []Network{{DynamicPorts: []Port{{Label: "http"}}}}
	for _, c := range []struct {
		group     TaskGroup
		condition string
		want      bool
	}{
		{TaskGroup{Name: "plain"}, DependsStarted, false},
		{TaskGroup{Name: "awaited"}, DependsHealthy, true},
		{TaskGroup{Name: "published", Networks: ports}, DependsStarted, true},
		{TaskGroup{Name: "routed", Services: []Service{{Ingress: &Ingress{}}}}, DependsStarted, true},
		{TaskGroup{Name: "migration", Networks: ports}, DependsCompleted, false},
	} {
		j := Job{TaskGroups: []TaskGroup{{DependsOn: []Dependency{{Group: c.group.Name, Condition: c.condition}}}}}
		if got := j.isServer(&c.group); got != c.want {
			t.Errorf("%s: got %t, want %t", c.group.Name, got, c.want)
		}
	}
}
