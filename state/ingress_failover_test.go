package state

import (
	"slices"
	"testing"
)

func TestFailoverRoutesWithoutAllocations(t *testing.T) {
	for name, tc := range map[string]struct {
		failover, allowFrom []string
		routed              bool
	}{
		"failover":    {failover: []string{"us"}, routed: true},
		"no failover": {},
		"policy":      {failover: []string{"us"}, allowFrom: []string{"other"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestStore(t).raise()
			h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})

			j := bridged(testJob("shop", 0))
			def := Service{Name: "shop", Provider: "nomad", PortLabel: "http", Failover: tc.failover, Tags: []string{
				"traefik.enable=true",
				"traefik.http.routers.${NOMAD_JOB_NAME}.rule=Host(`${NOMAD_JOB_NAME}.example.com`)",
			}}
			if tc.allowFrom == nil {
				def.Ingress = &Ingress{Port: 5432}
			}
			group(j).Services, group(j).Networks[0].AllowFrom = []Service{def}, tc.allowFrom
			_, failovers := h.job(j).RegionPorts()

			v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
			if got := len(v.Routes) > 0; got != tc.routed || len(v.TCP) > 0 != tc.routed {
				t.Fatalf("routes %+v, ports %v", v.Routes, v.TCP)
			}
			if !tc.routed {
				return
			}

			block := failovers[0].Block
			unserved := func(r Route) bool { return !block.Serves(&r) }
			if slices.ContainsFunc(v.Routes, unserved) || !block.ServesPort(v.TCP[0]) {
				t.Errorf("block %+v does not serve routes %+v and ports %v", block, v.Routes, v.TCP)
			}
		})
	}
}
