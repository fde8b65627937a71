package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

func dockerDNSJob(id string, count int) *Job {
	j := served(id, count)
	n := &group(j).Networks[0]
	n.Mode, n.DockerDNS = NetworkBridge, true
	group(j).Services[0].Aliases = []string{"db"}
	return j
}

func storeWithPods(t *testing.T) *testStore {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: podNode("n1")})
	return h
}

// planStop applies a plan that stops an allocation.
func (h *testStore) planStop(a *Alloc) {
	rec := record(h.snap().Job(a.Namespace, a.JobID), []int{-1}, []int{-1})
	rec.Stop = []StopRef{stopRef(h.snap().Alloc(a.ID))}
	h.plan(rec)
}

func TestReplicaKeepsItsAddress(t *testing.T) {
	h := storeWithPods(t)
	j := h.job(dockerDNSJob("a", 1))
	h.reportCheck(h.place(h.job(dockerDNSJob("b", 1)), 0, "n1", 20009), 1, TaskRunning, CheckPassing)

	last := h.shopService()
	number := last.Aliases[0].Replicas[0].Number
	if slices.Contains([]int{0, last.Number, last.Aliases[1].Replicas[0].Number}, number) {
		t.Fatalf("the job has no address of its own: %+v", last)
	}
	want := func(pods string) {
		t.Helper()
		v := h.shopService()
		if r := v.Aliases[0].Replicas[0]; r.Number != number || fmt.Sprint(r.Pods) != pods || v.Equal(&last) {
			t.Errorf("replica %+v, want number %d, pods %s and a changed digest", r, number, pods)
		}
		last = v
	}

	old := h.place(j, 0, "n1", 20001)
	want("[{1 2}]")
	if got := last.Aliases[0].Replicas[0].Hostnames; !slices.Equal(got, []string{old.ID[:8]}) {
		t.Errorf("the replica has the host names %q", got)
	}
	h.reportCheck(old, 2, TaskRunning, CheckPassing)
	rec := record(j, []int{0}, []int{0}, 20002)
	rec.Beside = []string{old.ID}
	plan := h.planCommand(rec, "n1")
	h.must(plan)
	next := h.snap().Alloc(AllocID(plan.Seed, 0))
	want("[{1 2} {1 3}]")
	h.reportCheck(next, 3, TaskRunning, CheckPassing)
	want("[{1 2} {1 3}]")
	h.planStop(old)
	want("[{1 3} {1 2}]")
	h.report(old, 4, ClientComplete)
	want("[{1 3}]")

	h.must(StopJob{Namespace: "default", JobID: "a"})
	h.report(next, 5, ClientComplete)
	want("[]")
}

func TestReplicaAddressesAreReserved(t *testing.T) {
	h := storeWithPods(t)
	h.mustFail(RegisterJob{Job: dockerDNSJob("a", maxReplicaAddresses+1)}, ErrLimit)

	for i := range 30 { // prunes versions
		j := dockerDNSJob("a", 2)
		if i == 0 {
			group(j).Count = 3
		}
		j.Meta = map[string]string{"version": fmt.Sprint(i)}
		h.job(j)
	}
	for index, want := range []int{1, 1, 0} {
		if row := h.snap().ServiceName("default", replicaName("shop", "a", index)); len(row.Jobs) != want {
			t.Errorf("index %d is held by %v, want %d jobs", index, row.Jobs, want)
		}
	}
	if rows := slices.Collect(h.snap().ServiceNames("*", "")); len(rows) != 1 {
		t.Errorf("%d services are listed, want 1", len(rows))
	}
}

func TestStoppingMemberIsListed(t *testing.T) {
	for publish, want := range map[bool]int{false: 0, true: 1} {
		h, j := storeWithPods(t), headlessJob()
		group(j).Services[0].PublishNotReady = publish
		a := h.place(h.job(j), 0, "n1", 20001)
		h.reportCheck(a, 1, TaskRunning, CheckPassing)
		h.planStop(a)

		v := h.shopService()
		if got := v.Catalog.Stopping; len(got) != want || len(v.Endpoints) > 0 || publish && got[0].Hostname != "db-0" {
			t.Errorf("publish_not_ready = %t: stopping %+v, endpoints %+v", publish, got, v.Endpoints)
		}
		h.report(a, 2, ClientComplete)
		if after := h.shopService(); len(after.Catalog.Stopping) > 0 || after.Equal(&v) == publish {
			t.Errorf("publish_not_ready = %t: after the exit, the catalog is %+v", publish, after.Catalog)
		}
	}
}

func TestRouteUsesExposedPort(t *testing.T) {
	const rule = "traefik.http.routers.a.rule=Host(`a.test`)"
	for _, c := range []struct {
		tags                     []string
		exposed, published, want int
		noPort                   bool
	}{
		{tags: []string{rule}, exposed: 80, want: 80},
		{tags: []string{rule}, exposed: 80, published: 9000, want: 80},
		{tags: []string{rule}, exposed: 9000, published: 81, want: 81},
		{tags: []string{rule}, noPort: true},
		{tags: []string{rule, "traefik.http.services.a.loadbalancer.server.port=82"}, exposed: 80},
		{exposed: 80},
	} {
		h, j := storeWithPods(t), dockerDNSJob("a", 1)
		group(j).Services = []Service{{Name: "shop", Provider: "nomad", Tags: c.tags}}
		port := &group(j).Networks[0].DynamicPorts[0]
		if port.To = c.published; port.To == 0 {
			port.To, port.Protocol = 53, PortUDP
		}

		a := h.place(h.job(j), 0, "n1", 20001)
		tasks := map[string]TaskState{"server": {State: TaskRunning, ExposedPort: uint16(c.exposed)}}
		report := NodeReport{NodeID: "n1", Boot: 1, Seq: 1,
			Allocs: []AllocReport{{ID: a.ID, Status: ClientRunning, Tasks: tasks}}}
		h.must(Report{Nodes: []NodeReport{report}})

		noPort := slices.ContainsFunc(h.snap().IngressRoutes(), func(r IngressRoute) bool { return r.NoPort })
		if got := h.shopService().Endpoints[0].Port; got != c.want || noPort != c.noPort {
			t.Errorf("%+v: port %d, NoPort %t", c, got, noPort)
		}
	}
}

func TestOnePortForTwoProtocols(t *testing.T) {
	with := func(second string) *Job {
		j := dockerDNSJob("a", 1)
		group(j).Networks[0].ReservedPorts = []Port{
			{Label: "t", Value: 5300, To: 80, Protocol: PortTCP}, {Label: "u", Value: 5300, To: 81, Protocol: second},
		}
		return j
	}

	h := storeWithPods(t)
	a := h.place(h.job(with(PortUDP)), 0, "n1", 20001)
	all, udp := publishedPorts(h.snap().Node("n1"), a.Ports)
	if !strings.Contains(fmt.Sprint(all), ":5300:80") || !strings.Contains(fmt.Sprint(udp), ":5300:81") {
		t.Errorf("published ports %v, for UDP %v", all, udp)
	}

	onHost := with(PortUDP)
	group(onHost).Networks[0].Mode = NetworkHost
	for want, j := range map[string]*Job{
		"more than once": with(PortTCP), "5300 is defined": with(""), "one of tcp, udp": with("sctp"),
		"node forwards": onHost, "their own address": onHost,
	} {
		if err := j.Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRunsReserveNoReplicaAddresses(t *testing.T) {
	run := dockerDNSJob("a/dispatch-1", 2)
	run.ParentID = "a"
	if got := run.replicaNames(); got != nil {
		t.Errorf("a run reserves %v", got)
	}
}

func TestAddressesRunOutAcrossNamespaces(t *testing.T) {
	tier.Slow(t, "reserves all addresses")

	h := storeWithPods(t)
	for left := MaxServices - 1; left > 0; left -= maxReplicaAddresses { // the service itself has one
		h.job(dockerDNSJob(fmt.Sprint("j", left), min(left, maxReplicaAddresses)))
	}

	h.job(served("same-namespace", 1))

	j := served("other", 1)
	j.Namespace = "other"
	h.mustFail(RegisterJob{Job: j}, ErrLimit)
}

func TestRoutesOfSharedServiceNameTheirJobs(t *testing.T) {
	h := storeWithPods(t)
	for id, host := range map[string]string{"a": "one", "b": "two", "c": "two"} {
		j := dockerDNSJob(id, 1)
		group(j).Services[0].Tags = []string{"traefik.http.routers.web.rule=Host(`" + host + "`)"}
		h.job(j)
	}

	var got []string
	for _, r := range h.snap().IngressRoutes() {
		got = append(got, fmt.Sprint(r.Route.Rule, r.Jobs, r.BelongsTo("c")))
	}
	if want := "[Host(`one`)[a] false Host(`two`)[b c] true]"; fmt.Sprint(sortedSet(got)) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestAliasCannotLeadToAnotherGroup(t *testing.T) {
	for _, dockerDNS := range []bool{true, false} {
		j, standby := dockerDNSJob("a", 1), group(dockerDNSJob("a", 1))
		standby.Name, standby.Services[0].Aliases = "standby", []string{"standby"}
		group(j).Networks[0].DockerDNS, standby.Networks[0].DockerDNS = false, dockerDNS
		j.TaskGroups = append(j.TaskGroups, *standby)

		if err := j.Validate(); strings.Contains(fmt.Sprint(err), "different aliases") != dockerDNS {
			t.Errorf("docker_dns = %t: %v", dockerDNS, err)
		}
	}
}
