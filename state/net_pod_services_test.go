package state

import (
	"fmt"
	"strings"
	"testing"
)

// podsWith returns a job of two pods, whose port "http" has the given number.
func podsWith(version, http string, services ...Service) *Job {
	j := immediate(shopJob("one", version, services...))
	group(j).Count = 2
	group(j).Pod = &Pod{TemplateHash: version, Labels: map[string]string{"version": version},
		Ports: map[string]string{"http": http}, DNSName: "db-${NOMAD_ALLOC_INDEX}.shop"}
	return j
}

func selecting(port string, s ServiceSelector) Service {
	block := tagBlock(port)
	block.Selector = &s
	return block
}

func TestServicesApplyToOutdatedPods(t *testing.T) {
	only := func(index int) []Service { return []Service{selecting("81", ServiceSelector{Index: &index})} }
	plain, v2 := []Service{tagBlock("81")}, map[string]string{"version": "v2"}

	for name, c := range map[string]struct {
		old, next []Service
		want      string
	}{
		"added":        {nil, plain, "db-0:81>81 db-1:81>81"},
		"removed":      {plain, nil, ""},
		"other port":   {plain, []Service{tagBlock("82")}, "db-0:82>82 db-1:82>82"},
		"named port":   {plain, []Service{selecting("82", ServiceSelector{Port: "http"})}, "db-0:82>81 db-1:82>81"},
		"other labels": {plain, []Service{selecting("81", ServiceSelector{Labels: v2})}, ""},
		"other pod":    {only(0), only(1), "db-1:81>81"},
		"missing pod":  {only(0), only(2), ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestStore(t).raise()
			h.node("n1")
			j := h.job(podsWith("v1", "81", c.old...))
			for i := range 2 {
				h.reportCheck(h.place(j, i, "n1", 20001+i, 20011+i), 1, TaskRunning, "")
			}
			h.job(podsWith("v2", "82", c.next...))

			var got []string
			v := h.shopService()
			for _, e := range v.Endpoints {
				got = append(got, fmt.Sprintf("%s:%d>%d", e.Hostname, e.Listen, e.Port))
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}

			for _, a := range h.snap().clientsOf(v.Key()) {
				if !c.next[0].includes(a.Index) {
					t.Errorf("a policy that lists the service admits %s", a.Name)
				}
			}
		})
	}
}

func TestPortsOfPodsNeedNoAllocation(t *testing.T) {
	h := newTestStore(t).raise()
	http, dns := tagBlock("81"), tagBlock("53")
	h.job(podsWith("v1", "81", http, dns))
	before := h.shopService()

	http.Meta = map[string]string{MetaPortName: "http"}
	dns.Meta = map[string]string{MetaPortName: "a", MetaSRVNames: "_a._udp _b._tcp"}
	h.job(podsWith("v1", "81", http, dns))

	v := h.shopService()
	if got := fmt.Sprint(v.Catalog.Ports); got != "[{_http._tcp 81} {_a._udp 53} {_b._tcp 53}]" || v.Equal(&before) {
		t.Errorf("got the ports %s; unchanged: %t", got, v.Equal(&before))
	}
}

func TestSelectorValidation(t *testing.T) {
	for want, change := range map[string]func(*TaskGroup){
		"<nil>":                func(*TaskGroup) {},
		"requires a pod block": func(g *TaskGroup) { g.Pod = nil },
		"selector.index":       func(g *TaskGroup) { g.Services[0].Selector.Index = new(-1) },
		"does not match":       func(g *TaskGroup) { g.Pod.Ports = nil },
		"from 1 to 65535":      func(g *TaskGroup) { g.Pod.Ports["http"] = "65536" },
		"HOSTNAME.SERVICE":     func(g *TaskGroup) { g.Pod.DNSName = "db" },
	} {
		j := podsWith("v1", "81", selecting("81", ServiceSelector{Port: "http"}))
		change(group(j))
		if got := fmt.Sprint(j.Validate()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
