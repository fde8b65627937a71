package apiserver

import (
	"encoding/json"
	"flag"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

var rewrite = flag.Bool("rewrite", false, "update the generated files instead of comparing them")

// fixture specifies how the cases in matrix_cases_test.go call one route. The zero value is a plain GET. The matrix
// fails for a route without a fixture, and for a path with {id} whose fixture sets neither unknown nor anyID.
type fixture struct {
	id      func(m *matrix) string // for {id}
	unknown string                 // error code for an ID that does not exist
	anyID   string                 // why an ID that does not exist is accepted
	query   string
	prepare func(m *matrix) // sets up what the query refers to
	body    func(m *matrix) any
	upgrade bool   // send the WebSocket upgrade headers
	as      string // node ID of the caller, on the peer port

	// success replaces the default success case for routes that upgrade to a WebSocket. It sends its request to the
	// agent at addr.
	success func(t *testing.T, m *matrix, r *api.Route, addr string)
}

// matrix holds what the fixtures refer to.
type matrix struct {
	h     *testCluster
	alloc string // on c1, of job "web"
	snap  []byte
}

// planOfNew explains why a plan accepts an ID that does not exist.
const planOfNew = "a plan for a new job shows what registering it would do"

func jobID(*matrix) string { return "web" }

func nodeID(*matrix) string { return "n1" }

func allocID(m *matrix) string { return m.alloc }

// fixtureSets has one method per resource that returns its fixtures. Each method is in the resource's test file.
type fixtureSets struct{}

func fixtures() map[string]fixture {
	all := commonFixtures()
	for _, noun := range reflect.ValueOf(fixtureSets{}).Methods() {
		maps.Copy(all, noun.Call(nil)[0].Interface().(map[string]fixture))
	}
	return all
}

func commonFixtures() map[string]fixture {
	return map[string]fixture{
		"job.register": {body: func(*matrix) any { return api.JobRegisterRequest{Job: testJob("other", 2)} }},
		"job.read":     {id: jobID, unknown: api.CodeNotFound},
		"job.stop":     {id: jobID, unknown: api.CodeNotFound},
		"job.plan": {id: jobID, anyID: planOfNew,
			body: func(*matrix) any { return api.JobPlanRequest{Job: testJob("web", 3)} }},
		"job.allocations":  {id: jobID, unknown: api.CodeNotFound},
		"job.versions":     {id: jobID, unknown: api.CodeNotFound},
		"job.problems":     {id: jobID, unknown: api.CodeNotFound},
		"job.why":          {id: jobID, unknown: api.CodeNotFound},
		"node.read":        {id: nodeID, unknown: api.CodeNotFound},
		"node.allocations": {id: nodeID, unknown: api.CodeNotFound},
		"node.eligibility": {id: nodeID, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.EligibilityRequest{Eligibility: "ineligible"} }},
		"node.relay": {id: nodeID, unknown: api.CodeNotFound, body: func(*matrix) any { return api.RelayRequest{} }},
		"node.drain": {id: nodeID, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}} }},
		"client.metadata.apply": {
			body: func(*matrix) any { return api.NodeMetadataRequest{Meta: map[string]*string{"rack": nil}} }},
		"node.lost":  {id: nodeID, unknown: api.CodeNotFound},
		"room":       {body: func(*matrix) any { return state.RoomAsk{MemoryMB: 64} }},
		"node.why":   {id: nodeID, unknown: api.CodeNotFound},
		"alloc.why":  {id: allocID, unknown: api.CodeNotFound},
		"alloc.read": {id: allocID, unknown: api.CodeNotFound},
		"alloc.stop": {id: allocID, unknown: api.CodeNotFound},
		"alloc.restart": {id: allocID, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.RestartRequest{TaskName: "server"} }},
		"alloc.logs": {id: allocID, unknown: api.CodeNotFound,
			query: "task=server&type=stderr&tail=5"},
		"alloc.exec": {id: allocID, unknown: api.CodeNotFound,
			query: "command=%5B%22whoami%22%5D", upgrade: true, success: matrixExec},
		"alloc.port-forward": {id: allocID, unknown: api.CodeNotFound, query: "port=http",
			upgrade: true, success: matrixForward},
		"alloc.signal": {id: allocID, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.SignalRequest{Signal: "SIGHUP"} }},
		"alloc.stats":   {id: allocID, unknown: api.CodeNotFound},
		"alloc.checks":  {id: allocID, unknown: api.CodeNotFound},
		"alloc.fs.ls":   {id: allocID, unknown: api.CodeNotFound, query: "path=/"},
		"alloc.fs.stat": {id: allocID, unknown: api.CodeNotFound, query: "path=hello.txt"},
		"alloc.fs.cat":  {id: allocID, unknown: api.CodeNotFound, query: "path=hello.txt"},
		"alloc.fs.readat": {id: allocID, unknown: api.CodeNotFound,
			query: "path=hello.txt&offset=1&limit=2"},
		"alloc.fs.stream": {id: allocID, unknown: api.CodeNotFound,
			query: "path=hello.txt&follow=false"},
		"alloc.fs.pack": {id: allocID, unknown: api.CodeNotFound, query: "path=/"},
		"alloc.fs.unpack": {id: allocID, unknown: api.CodeNotFound, query: "path=/",
			body: func(*matrix) any { return []byte("an archive") }},
		"operator.raft.remove-peer":         {query: "id=s3"},
		"operator.raft.transfer-leadership": {body: func(*matrix) any { return api.TransferRequest{ID: "s1"} }},
		"operator.snapshot.restore":         {body: func(m *matrix) any { return m.snap }},
		"operator.recover":                  {success: recoverAt},
		"job.scale": {id: jobID, unknown: api.CodeNotFound,
			body: func(*matrix) any { return map[string]any{"Count": 2} }},
		"job.start": {id: jobID, unknown: api.CodeNotFound},
		"job.pull":  {id: jobID, unknown: api.CodeNotFound, body: func(*matrix) any { return api.JobPullRequest{} }},
		"job.revert": {id: jobID, unknown: api.CodeNotFound,
			body: func(m *matrix) any { m.newVersion("web"); return api.RevertRequest{} }},
		"agent.monitor": {query: "follow=false"},
		"agent.pprof": {id: func(*matrix) string { return "goroutine" },
			unknown: api.CodeNotFound},
		"agent.join":        {query: "address=10.0.0.9"},
		"agent.force-leave": {query: "node=gone"},
		"agent.leave":       {body: func(*matrix) any { return api.LeaveRequest{Force: true} }},
		"search.prefix":     {body: func(*matrix) any { return api.SearchRequest{Prefix: "w"} }},
		"search.fuzzy":      {body: func(*matrix) any { return api.FuzzySearchRequest{Text: "eb"} }},
		"advice":            {},
		"job.usage":         {id: jobID, unknown: api.CodeNotFound},
		"job.scale-status":  {id: jobID, unknown: api.CodeNotFound},
		"job.summary":       {id: jobID, unknown: api.CodeNotFound},

		"ingress.entrypoint.set": {body: func(*matrix) any { return state.EntryPoint{Name: "lan", Ports: []int{81}} }},
		"ingress.prefix.set":     {body: func(*matrix) any { return state.TagPrefix{Name: "lb"} }},
		"ingress.entrypoint.delete": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.h.must(state.ConfigureIngress{EntryPoint: &state.EntryPoint{Name: "vpn", Ports: []int{82}}})
			return "vpn"
		}},
		"ingress.prefix.delete": {unknown: api.CodeNotFound, id: func(m *matrix) string {
			m.h.must(state.ConfigureIngress{Prefix: &state.TagPrefix{Name: "vpn"}})
			return "vpn"
		}},

		"operator.network.set": {body: func(*matrix) any { return api.NetworkConfig{DefaultMode: "host"} }},
		"operator.scheduler.set": {body: func(*matrix) any {
			return api.SchedulerConfigRequest{SchedulerAlgorithm: "spread"}
		}},

		"event.stream": {query: "topic=Job:web&index=1&follow=false"},
		"image.import": {query: "name=app:1&copies=2",
			body: func(*matrix) any { return []byte("an archive") }},
		"image.layers": {query: "name=app:1", body: func(*matrix) any { return imageimport.Question{} }},
		"image.read":   {id: imageName, unknown: api.CodeNotFound},
		"image.remove": {id: imageName, unknown: api.CodeNotFound},
		"image.resolve": {body: func(*matrix) any {
			return api.ImageResolveRequest{Images: []api.ImageQuestion{{Image: "app:1"}}}
		}},
		"image.outdated":  {prepare: giveOlderBuild},
		"job.update.plan": {prepare: giveOlderBuild, query: "job=web"},
		"job.update":      {body: olderBuildUpdate},
		"image.blob":      {as: "s1", id: imageDigest, unknown: api.CodeInvalid},
		"node-protocol.images.restore": {as: "s1", id: imageDigest, unknown: api.CodeInvalid,
			body: func(*matrix) any { return []byte("an archive") }},
		"node-protocol.images": {as: "n1",
			body: func(*matrix) any { return api.ImagePollRequest{NodeID: "n1"} }},
		"node-protocol.images.copies": {as: "n1",
			body: func(*matrix) any { return imageshare.CopyReport{NodeID: "n1"} }},
		"node-protocol.images.sources": {as: "n1",
			body: func(*matrix) any { return imageshare.SourceQuery{NodeID: "n1"} }},
		"node-protocol.images.hold": {as: "n1",
			body: func(*matrix) any { return api.ImageHoldRequest{NodeID: "n1"} }},
		"node-protocol.images.announce": {as: "n1",
			body: func(*matrix) any { return api.ImageAnnounceRequest{NodeID: "n1", Image: testImage()} }},
		"node-protocol.images.import": {as: "s1", id: func(*matrix) string { return "n1" },
			anyID: "no import is in progress on an unknown node"},
		"node-protocol.share": {as: "c1", body: shareMountRequest},
		"node-protocol.transfer": {as: "n1",
			body: func(*matrix) any { return api.DataTransferRequest{NodeID: "n1", Receiver: "n2", VolumeDir: "pg"} }},
		"node-protocol.register": {as: "n9",
			body: func(*matrix) any { return api.RegisterRequest{Node: testNode("n9")} }},
		"node-protocol.poll": {as: "n1", body: func(*matrix) any { return api.PollRequest{NodeID: "n1"} }},
		"node-protocol.report": {as: "n1",
			body: func(*matrix) any { return map[string]any{"Report": map[string]any{"NodeID": "n1"}} }},
		"node-protocol.catalog": {as: "n1", body: func(*matrix) any { return api.CatalogRequest{NodeID: "n1"} }},
		"node-protocol.catalog.token": {as: "n1",
			body: func(*matrix) any { return api.CatalogTokenRequest{NodeID: "n1"} }},
		"node-protocol.network": {as: "n1", body: func(*matrix) any { return api.NetworkRequest{NodeID: "n1"} }},
		"node-protocol.pool":    {as: "n1", body: func(*matrix) any { return api.PoolSyncRequest{NodeID: "n1"} }},
		"node-protocol.wake":    {as: "n1", body: func(*matrix) any { return api.WakeRequest{NodeID: "n1"} }},
		"node-protocol.load":    {as: "s1", body: func(*matrix) any { return api.LoadRequest{} }},
		"node-protocol.usage":   {as: "s1", body: func(*matrix) any { return api.UsageRequest{} }},
		"node-protocol.stats":   {as: "s1"},
		"node-protocol.singletons": {as: "n1",
			body: func(*matrix) any { return api.SingletonRequest{NodeID: "n1"} }},
		"node-protocol.leases": {as: "s2",
			body: func(*matrix) any { return api.LeasesRequest{ServerID: "s2"} }},
		"node-protocol.probe": {as: "s1",
			body: func(*matrix) any { return api.ProbeRequest{Targets: []api.ProbeTarget{{NodeID: "n1"}}} }},
		"node-protocol.ping": {as: "s1"},
		"node-protocol.bootstrap": {as: "s2",
			body: func(*matrix) any { return api.BootstrapRequest{NodeID: "s2", Expect: 3} }},
		"node-protocol.join": {as: "s4", body: func(*matrix) any { return api.JoinRequest{NodeID: "s4"} }},
		"node-protocol.level": {as: "s2",
			body: func(*matrix) any { return api.AnnounceRequest{NodeID: "s2", Level: 1} }},
		"node-protocol.progress": {as: "s1"},
	}
}

// request builds the request that a fixture describes.
func (m *matrix) request(r *api.Route, f fixture) (path string, body []byte, header http.Header) {
	if f.prepare != nil {
		f.prepare(m)
	}
	path = r.Path
	if f.id != nil {
		path = strings.Replace(path, "{id}", url.PathEscape(f.id(m)), 1)
	}
	if f.query != "" {
		path += "?" + f.query
	}
	header = http.Header{}
	if f.upgrade {
		header = websocketHeaders()
	}
	if f.as != "" {
		header.Set(api.HeaderNodeID, f.as)
	}
	if f.body != nil {
		switch b := f.body(m).(type) {
		case []byte:
			body = b
		default:
			body, _ = json.Marshal(b)
		}
	}
	return path, body, header
}

// port returns the address at which an agent serves a route.
func port(r *api.Route, agent string) string {
	if r.Capability.OfAgents() {
		return agent + ":4647"
	}
	return agent + ":4646"
}

// serverOnly reports whether a worker neither serves nor forwards the route.
func serverOnly(r *api.Route) bool {
	return r.Where == api.Here && r.Capability == api.CapServer
}

// servingAgent returns the agent that must serve a route when the request is sent to at.
func servingAgent(r *api.Route, at string) string {
	switch r.Where {
	case api.Here, api.AtAgent:
		return at
	case api.AtNode:
		return at // all of these agents store images
	case api.AtOwner:
		return "c1"
	case api.AnyServer:
		if at == "c1" {
			return "s1"
		}
		return at
	}
	return "s1"
}

func TestNodeCannotImpersonateAnother(t *testing.T) {
	routes := []string{"node-protocol.register", "node-protocol.poll", "node-protocol.report", "node-protocol.leases",
		"node-protocol.network", "node-protocol.catalog", "node-protocol.catalog.token",
		"node-protocol.bootstrap", "node-protocol.join", "node-protocol.level"}

	runInSharedCluster(t, func(t *testing.T, m *matrix, r *api.Route, fx fixture) {
		if !slices.Contains(routes, r.Name) {
			return
		}
		fx.as = "n666"
		for _, at := range []string{"s1:4647", "s2:4647"} {
			path, body, header := m.request(r, fx)
			res, data := m.h.raw(at, r.Method, path, header, body)
			expectError(t, res, data, api.CodeForbidden)
		}
	})
}

// TestRouteTable checks the consistency of the route table.
func TestRouteTable(t *testing.T) {
	names, paths := map[string]bool{}, map[string]bool{}
	user, peer := userCapabilities(), peerCapabilities()
	for _, r := range api.Routes() {
		if r.Capability == "" || !peer[r.Capability] {
			t.Errorf("%s: unknown capability %q", r.Name, r.Capability)
		}
		agents := strings.HasPrefix(r.Path, "/v1/node-protocol/")
		if agents == user[r.Capability] {
			t.Errorf("%s: path %s does not match capability %s", r.Name, r.Path, r.Capability)
		}
		if r.Scope == "" {
			t.Errorf("%s: set Scope to specify where a caller needs %s", r.Name, r.Capability)
		}
		if len(r.Media) == 0 && !r.Upgrade {
			t.Errorf("%s: a stream must set Media", r.Name)
		}
		if r.Doc == "" || strings.HasSuffix(r.Doc, ".") {
			t.Errorf("%s: doc %q: want one line without a full stop", r.Name, r.Doc)
		}
		if names[r.Name] || paths[r.Method+r.Path] {
			t.Errorf("%s: duplicate name or path", r.Name)
		}
		names[r.Name], paths[r.Method+r.Path] = true, true
		if r.Write == (r.Method == http.MethodGet) && r.Write {
			t.Errorf("%s: a GET that writes", r.Name)
		}
		if r.Concurrency <= 0 || r.Timeout <= 0 && !r.Stream || r.MaxBody > state.MaxAppliedBytes && !r.Stream {
			t.Errorf("%s: without a limit: %+v", r.Name, r)
		}
	}
	if _, err := routes(); err != nil {
		t.Error(err)
	}
	for name := range fixtures() {
		if !names[name] {
			t.Errorf("fixture %s has no route", name)
		}
	}
}

func errorIn(t *testing.T, res *http.Response, data []byte) *api.Error {
	t.Helper()
	e := new(api.Error)
	if err := decodeStrict(data, e); err != nil {
		t.Fatalf("%s: cannot decode the error: %v: %s", res.Status, err, data)
	}
	if e.Status() != res.StatusCode || e.Message == "" || res.Header.Get(api.HeaderError) != e.Code {
		t.Errorf("%s with %s: %+v", res.Status, data, e)
	}
	return e
}

func expectError(t *testing.T, res *http.Response, data []byte, code string) *api.Error {
	t.Helper()
	if res.StatusCode < 300 {
		t.Fatalf("got %s, want the error %s: %.200s", res.Status, code, data)
	}
	e := errorIn(t, res, data)
	if e.Code != code {
		t.Errorf("got code %s (%s), want %s", e.Code, e.Message, code)
	}
	return e
}

func mustJSON(t *testing.T, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
