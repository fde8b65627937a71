package state

import (
	"fmt"
	"testing"
)

func immediate(j *Job) *Job {
	group(j).Update.ImmediateAccess = true
	return j
}

func TestImmediateRoutes(t *testing.T) {
	routed := func(port, host string) Service {
		return tagBlock(port, "traefik.http.routers.r.rule=Host(`"+host+"`)")
	}
	for name, c := range map[string]struct {
		old, next []Service
		want      string
	}{
		"unchanged":       {[]Service{routed("81", "a")}, []Service{routed("81", "a")}, "a[81]"},
		"other host":      {[]Service{routed("81", "a")}, []Service{routed("81", "b")}, "b[81]"},
		"removed tags":    {[]Service{routed("81", "a")}, []Service{tagBlock("81")}, ""},
		"removed blocks":  {[]Service{hostBlock("81", "a"), tcpBlock("82")}, []Service{tagBlock("81")}, ""},
		"removed service": {[]Service{routed("81", "a")}, nil, ""},
		"other port":      {[]Service{routed("81", "a")}, []Service{routed("82", "a")}, "a[81]"},
		"private port":    {[]Service{tagBlock("81")}, []Service{hostBlock("82", "a")}, "a[]"},
		"shifted ports": {
			[]Service{routed("81", "a"), tagBlock("82")}, []Service{routed("82", "a"), tagBlock("83")}, "",
		},
		"other port and another route": {
			[]Service{routed("81", "a")},
			[]Service{tagBlock("82", "traefik.http.routers.s.rule=Host(`b`)", routed("", "a").Tags[0])}, "a[81] b[81]",
		},
		"moved route": {
			[]Service{routed("81", "a"), tagBlock("82")}, []Service{routed("82", "a"), tagBlock("81")}, "a[82]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestStore(t).raise()
			h.node("n1")
			h.reportCheck(h.place(h.job(shopJob("one", "v1", c.old...)), 0, "n1", 20001, 20002), 1, TaskRunning, "")
			h.job(immediate(shopJob("one", "v2", c.next...)))
			h.wantReached(c.want)
		})
	}
}

func TestNetAccessLastsUntilOldAllocationsExit(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	old := h.place(h.job(shopJob("one", "v1")), 0, "n1", 20001, 20002)
	restricted := func() *Job {
		j := shopJob("one", "v2")
		group(j).Networks[0].Mode, group(j).Networks[0].AllowFrom = NetworkBridge, []string{"web"}
		return j
	}
	want := func(want string) {
		t.Helper()
		got := ""
		for _, x := range h.snap().NetAccess(JobKey{"default", "one"}) {
			got += fmt.Sprint(x.Version, x.Callers.Services)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	h.job(restricted())
	want("")
	h.job(immediate(restricted()))
	want("0 [{default web}]")
	h.must(StopJob{Namespace: "default", JobID: "one"})
	want("0 [{default web}]")
	h.report(old, 1, ClientComplete)
	want("")
}

func TestOldAllocationsOfAGroupThatGainsAService(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	old := h.place(h.job(shopJob("one", "v1", tagBlock("81"))), 0, "n1", 20001, 20002)
	h.reportCheck(old, 1, TaskRunning, "")

	next := immediate(shopJob("one", "v2", tagBlock("81", "traefik.http.routers.r.rule=Host(`a`)")))
	group(next).Services[0].Name = "public"
	h.job(next)

	if tags := h.snap().Offers("default", "shop")[0].Service.Tags; len(tags) > 0 {
		t.Errorf("the private allocation has the tags %v", tags)
	}
	if got := h.snap().clientsOf(ServiceKey{"default", "public"}); len(got) != 1 || got[0].ID != old.ID {
		t.Errorf("policies admit %v, want the old allocation", got)
	}
}
