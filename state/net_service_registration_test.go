package state

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func (h *testStore) nodeWith(id string, change func(*Node)) {
	h.t.Helper()
	n := testNode(id)
	change(n)
	h.must(RegisterNode{Node: n})
}

func (h *testStore) wantServices(want ...string) {
	h.t.Helper()
	var got []string
	for row := range h.snap().ServiceNames("*", "") {
		got = append(got, row.Name)
	}
	if !slices.Equal(got, want) {
		h.t.Errorf("got the services %q, want %q", got, want)
	}
}

func TestServiceVariables(t *testing.T) {
	h := newTestStore(t).raise()
	h.nodeWith("n1", func(n *Node) { n.Meta = map[string]string{"rack": "r1"} })
	j := withPorts(testJob("shop", 3), nil, 1)
	group(j).Networks[0].DynamicPorts[0].Label = "my-http"
	j.Meta = map[string]string{"Dom-x": "d.${node.datacenter}", "level": "job", "port": "my-http",
		"loop": "${NOMAD_META_loop}"}
	group(j).Meta = map[string]string{"level": "group"}
	task(j).Meta = map[string]string{"level": "task"}
	task(j).Env = map[string]string{"HOST": "a${NOMAD_ALLOC_INDEX}.${NOMAD_META_Dom_x}", "SELF": "${SELF}"}
	want := map[string]string{
		"${NOMAD_META_Dom-x} ${NOMAD_META_Dom_x} ${DROVER_META_DOM_X}":       "d.dc1 d.dc1 d.dc1",
		"${NOMAD_META_level} ${NOMAD_META_LEVEL}":                            "task task",
		`${HOST} ${env["HOST"]} ${env.NOMAD_DC}`:                             "a2.d.dc1 a2.d.dc1 dc1",
		"${NOMAD_PORT_my-http} ${NOMAD_ALLOC_ADDR_my_http}":                  "20001 10.0.0.1:20001",
		`${meta.rack} ${meta["rack"]} ${attr.kernel.name} ${node.pool}`:      "r1 r1 linux default",
		"${attr.driver.docker.bridge_ip} ${NOMAD_TASK_NAME} ${NOMAD_REGION}": "10.0.0.1 server global",
		"${SELF} ${NOMAD_META_loop} ${meta.none} ${1} ${ ${NOMAD_JOB_ID} ${": "${SELF} ${NOMAD_META_loop} " +
			"${meta.none} ${1} ${ shop ${",
	}
	written := slices.Sorted(maps.Keys(want))
	task(j).Services = []Service{{Name: "shop", Provider: "nomad", PortLabel: "${NOMAD_META_port}", Tags: written,
		Meta: map[string]string{"${meta.rack}": "${HOST}"}}}
	h.place(h.job(j), 2, "n1", 20001)
	r := h.snap().Registration(&h.snap().Offers("default", "shop")[0])
	for i, text := range written {
		if r.Tags[i] != want[text] {
			t.Errorf("%s becomes %q, want %q", text, r.Tags[i], want[text])
		}
	}
	if r.Port != 20001 || r.Meta["r1"] != "a2.d.dc1" {
		t.Errorf("got the port %d and the meta %v", r.Port, r.Meta)
	}
}

func TestInterpolatedServiceNames(t *testing.T) {
	h := newTestStore(t).raise()
	rack := func(name string) func(*Node) { return func(n *Node) { n.Meta = map[string]string{"rack": name} } }
	h.nodeWith("n1", rack("r1"))
	h.nodeWith("n2", rack("r2.east"))
	h.node("n3")
	j := served("shop", 4)
	group(j).Services[0].Name = "db-${meta.rack}"
	group(j).Services[0].Ingress = &Ingress{Hosts: []string{"db.example"}}
	j = h.job(j)
	h.wantServices()
	a, b, c := h.place(j, 0, "n1", 20000), h.place(j, 1, "n1", 20001), h.place(j, 2, "n2", 20002)
	h.wantServices("db-r1", "db-r2.east")
	h.reportCheck(c, 1, TaskRunning, CheckPassing)
	v, ok := h.snap().NetService(h.snap().ServiceName("default", "db-r2.east"), nil)
	if !ok || len(v.Endpoints) != 1 || v.Endpoints[0].AllocID != c.ID || len(v.Routes) != 1 {
		t.Errorf("got %+v", v)
	}
	if routes := h.snap().IngressRoutes(); len(routes) != 2 {
		t.Errorf("got the routes %+v", routes)
	}
	if why := h.snap().UnregisteredService(j); why != "" {
		t.Error(why)
	}
	h.place(j, 3, "n3", 20003)
	if why := h.snap().UnregisteredService(j); !strings.Contains(why, `On node n3, the name "db-${meta.rack}"`) {
		t.Errorf("got %q", why)
	}
	h.nodeWith("n3", rack("r3"))
	h.report(a, 1, ClientComplete)
	h.wantServices("db-r1", "db-r2.east", "db-r3")
	h.report(b, 2, ClientComplete)
	h.wantServices("db-r2.east", "db-r3")

	j = served("shop", 4)
	group(j).Services[0].Checks = nil
	h.job(j)
	h.wantServices("shop")
}

func TestInterpolatedServiceNamesAreLimited(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	const count = maxInterpolatedNames/maxServices + 1
	j := testJob("shop", count)
	task(j).Resources = Resources{CPU: 10, MemoryMB: 10}
	for i := range maxServices {
		group(j).Services = append(group(j).Services,
			Service{Name: fmt.Sprintf("s%d-${NOMAD_ALLOC_INDEX}", i), Provider: "nomad"})
	}
	j = h.job(j)
	for i := range count {
		h.place(j, i, "n1")
	}
	if n := len(slices.Collect(h.snap().ServiceNames("*", ""))); n != maxInterpolatedNames {
		t.Errorf("%d services are registered", n)
	}
	if why := h.snap().UnregisteredService(j); !strings.Contains(why, "exceeds the limit") {
		t.Errorf("got %q", why)
	}
}

func TestInterpolatedServiceNamesFromLevel4(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.node("n1")
	j := served("shop", 1)
	group(j).Services[0].Name = "db-${node.unique.name}"
	h.place(h.job(j), 0, "n1", 20000)
	h.wantServices()
	h.raise().wantServices("db-n1")
}

// TestHostsFromEnvAreOwned checks that a rule that gets its host through env or meta cannot take another namespace's.
func TestHostsFromEnvAreOwned(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.job(withHosts("bank", "web", "bank.example", "n1.example"))
	withDomain := func(id, domain string) *Job {
		j := withRule("shop", id, "Host(`${DOMAIN}`)")
		j.Meta = map[string]string{"domain": domain}
		group(j).Services[0].TaskName = task(j).Name
		task(j).Env = map[string]string{"DOMAIN": "${NOMAD_META_domain}"}
		return j
	}
	h.wantDenied(withDomain("a", "bank.example"), "bank.example")
	h.place(h.job(withDomain("b", "${node.unique.name}.example")), 0, "n1", 20000)
	h.wantOwners("n1.example", "bank")
	h.place(h.job(withDomain("c", "${node.datacenter}.example")), 0, "n1", 20001)
	h.wantOwners("dc1.example", "shop")
}

func TestOnePortOnTwoNetworks(t *testing.T) {
	j := withPorts(testJob("web", 2), []int{443, 443}, 0)
	ports := group(j).Networks[0].ReservedPorts
	ports[0].HostNetwork, ports[1].HostNetwork = "public", "${meta.net}"
	if err := j.Validate(); err != nil {
		t.Fatal(err)
	}
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	if err, _ := h.try(RegisterJob{Job: j}).(error); !errors.Is(err, ErrLevel) {
		t.Errorf("at level 3: %v", err)
	}
	h.raise()
	for id, private := range map[string]string{"two": "10.1.0.1", "same": "192.0.2.1"} {
		h.nodeWith(id, func(n *Node) {
			n.HostNetworks = map[string]string{"public": "192.0.2.1", "private": private}
			n.Meta = map[string]string{"net": "private"}
		})
	}
	j = h.job(j)
	want := []AllocPort{{Label: "sa", HostIP: "192.0.2.1", HostPort: 443, To: 443},
		{Label: "sb", HostIP: "10.1.0.1", HostPort: 443, To: 443}}
	if got := h.place(j, 0, "two").Ports; !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
	got := reasons(h.plan(record(j, []int{1}, []int{0}), "same"))
	if !slices.Equal(got, []string{"port 443 is assigned twice"}) {
		t.Errorf("with one address: %v", got)
	}
}

func TestStopOnClientAfterIsUpdatedInPlace(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	a := h.place(h.job(testJob("web", 1)), 0, "n1")
	for _, after := range []time.Duration{time.Minute, time.Hour, 0} {
		j := testJob("web", 1)
		if after > 0 {
			group(j).Disconnect = &Disconnect{StopOnClientAfter: after, Replace: true, Reconcile: ReconcileBestScore}
		}
		if want, got := h.job(j).Version, h.snap().Alloc(a.ID).JobVersion; got != want {
			t.Errorf("with %s, the allocation runs version %d, want %d", after, got, want)
		}
	}
}

func TestArtifactDestinations(t *testing.T) {
	for written, want := range map[string]string{
		"../alloc/site": "alloc site", "../alloc": "alloc ", "${NOMAD_ALLOC_DIR}": "alloc ", ".": " ",
		"local/../../alloc/x": "alloc x", "../alloc/../other": "error", "../allocs": "error", "../../alloc": "error",
	} {
		dir, rest, err := (&Artifact{GetterMode: ArtifactAny}).Place(written)
		if got := dir + " " + rest; (err != nil) != (want == "error") || err == nil && got != want {
			t.Errorf("%s: got %q, %v, want %q", written, got, err, want)
		}
	}
}

func TestOmittedDispatchMetaIsEmpty(t *testing.T) {
	h := newTestStore(t).raise()
	j := testJob("task", 1)
	j.Type, j.Meta = JobTypeBatch, map[string]string{"default": "d"}
	j.ParameterizedJob = &ParameterizedJob{Payload: "optional", MetaOptional: []string{"default", "given", "omitted"}}
	h.job(j)
	const run = "task/dispatch-1-00000000"
	h.must(DispatchJob{Namespace: "default", JobID: "task", RunID: run, Meta: map[string]string{"given": "g"}})
	want := map[string]string{"default": "d", "given": "g", "omitted": ""}
	if got := h.snap().Job("default", run).Meta; !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestVolumeNameFromInterpolatedMeta(t *testing.T) {
	j := testJob("db", 2)
	j.Meta = map[string]string{"volume": "data-${NOMAD_ALLOC_INDEX}"}
	task(j).Driver, task(j).Config = "docker", map[string]any{"volumes": []any{"${NOMAD_META_volume}:/data"}}
	if got := j.VolumeRequests(group(j))[0].Names(2); !slices.Equal(got, []string{"data-0", "data-1"}) {
		t.Errorf("got %q", got)
	}
}
