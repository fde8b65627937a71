package state

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func numbered(n int, format string) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf(format, i+1))
	}
	return all
}

func TestTagsCostLinearMemory(t *testing.T) {
	const tcp = "traefik.tcp.routers."
	deny := "urlprefix-/%d deny=" + strings.Join(numbered(100, "ip:%x::"), ",")
	long := strings.Repeat("x", 10_000)
	for name, tags := range map[string][]string{
		"deny lists":    numbered(40, deny),
		"Fabio options": {"urlprefix-/" + strings.Repeat(" x", 20_000)},
		"indexed list":  numbered(450, "traefik.http.middlewares.m.stripprefix.prefixes[%d]=/"+long[:200]),
		"domains": {
			tcp + long + ".rule=HostSNI(`a.test`)", tcp + long + ".tls.certresolver=le",
			tcp + long + ".tls.domains=" + strings.Repeat("_,", 5000),
		},
	} {
		h := newTestStore(t).raise()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		h.job(tagJob("shop", "many", tags...))
		runtime.ReadMemStats(&after)

		if got := (after.TotalAlloc - before.TotalAlloc) / uint64(len(strings.Join(tags, ""))); got > 250 {
			t.Errorf("%s: the registration allocates %d bytes for each byte of its tags", name, got)
		}
	}
}

func TestCostlyServicesAreInvalid(t *testing.T) {
	expanding := tagJob("shop", "a", strings.Repeat("${NOMAD_META_a}", 10_000))
	expanding.Meta = map[string]string{"a": strings.Repeat("x", MaxServiceValueBytes)}
	for want, j := range map[string]*Job{
		"after interpolation": expanding,
		"ignore case":         withRule("shop", "a", "PathRegexp(`(?i)["+strings.Repeat("a-я", 1001)+"]`)"),
		"host name is longer": withHosts("shop", "a", strings.Repeat("я", 1000)),
	} {
		if err := j.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.200v, want %s", err, want)
		}
	}
}

func TestDenyListFollowsOldestAgent(t *testing.T) {
	h := newTestStore(t).raise()
	h.job(tagJob("shop", "web", "urlprefix-/ deny=ip:128.0.0.0/1"))

	var cache RoutingCache
	for i, level := range []int{5, 4, 5} {
		h.nodeWith("n1", func(n *Node) { n.Level = level })
		r, outdated := cache.Routing(h.snap(), nil)
		v, _, _ := r.NetService(h.snap().ServiceName("shop", "web"))

		want := Middleware{Deny: []string{"128.0.0.0/1"}}
		if level == 4 {
			want = Middleware{Allow: []string{"0.0.0.0/1", "::/0"}}
		}
		if got := v.Routes[0].Middlewares; !sameJSON(got, []Middleware{want}) || len(outdated) != min(i, 1) {
			t.Errorf("level %d: got %s, and %v is outdated", level, marshal(got), outdated)
		}
	}
}

func TestRouteShare(t *testing.T) {
	wide := func(namespace string) *Job {
		j := tagJob(namespace, "wide")
		for hosts := range slices.Chunk(numbered(RouteShare-100, "h%d."+namespace), maxHosts) {
			group(j).Services = append(group(j).Services,
				Service{Name: "wide", Provider: "nomad", PortLabel: "da", Ingress: &Ingress{Hosts: hosts}})
		}
		return j
	}
	h := newTestStore(t).raise()
	h.job(wide("shop"))
	h.job(tagJob("shop", "more", numbered(102, "urlprefix-/%d")...)) // the only namespace has no share

	h.job(withHosts("bank", "site", "bank.test"))
	h.job(tagJob("shop", "more", numbered(101, "urlprefix-/%d")...))
	h.wantDenied(withRule("shop", "last", "Host(`a.test`)"), "would have 5002 routes, and its share is 5000")
}

func TestIdleRunsAddNoRoutes(t *testing.T) {
	h := newTestStore(t).raise()
	j := tagJob("shop", "report", "urlprefix-report.test/")
	h.job(j)
	want := len(h.snap().IngressRoutes())

	run := tagJob("shop", "report", "urlprefix-report.test/")
	run.ID, run.ParentID = "report/dispatch-1", j.ID
	h.job(run)
	if got := len(h.snap().IngressRoutes()); got != want {
		t.Errorf("got %d routes, want %d", got, want)
	}
}
