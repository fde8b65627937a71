package agenttest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
)

// secretName is part of every name in the victim's namespace.
const secretName = "xyzzy"

// tokenFor stores a policy and returns the secret of a new token that has only that policy.
func (c *workerCluster) tokenFor(p *state.ACLPolicy) string {
	if _, err := c.root.PutACLPolicy(c.t.Context(), p, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	token, err := c.root.CreateACLToken(c.t.Context(), &api.ACLTokenRequest{Name: p.Name, Policies: []string{p.Name}})
	if err != nil {
		c.t.Fatal(err)
	}
	return token.SecretID
}

// runAsRoot registers a job, and waits until count of its allocations are running.
func (c *workerCluster) runAsRoot(j *state.Job, count int) (running []api.AllocListItem) {
	c.t.Helper()
	if _, err := c.root.RegisterJob(c.t.Context(), &api.JobRegisterRequest{Job: j}, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	c.Eventually(time.Minute, func() error {
		all, _, err := c.root.JobAllocations(c.t.Context(), j.ID, api.QueryOptions{Namespace: j.Namespace})
		running = nil
		for _, a := range all {
			if a.ClientStatus == state.ClientRunning && a.DesiredStatus == state.DesiredRun {
				running = append(running, a)
			}
		}
		if len(running) != count {
			return fmt.Errorf("%d of %d allocations of %s are running: %w", len(running), count, j.ID, err)
		}
		return nil
	})
	return running
}

// withPort returns a job that reserves a static port on the given node.
func withPort(namespace, id string, priority, port int, n *Node) *state.Job {
	j := onNode(imageJob(id, 1, "app:1"), n)
	j.Namespace, j.Priority = namespace, priority
	j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkHost,
		ReservedPorts: []state.Port{{Label: "http", Value: port}}}}
	return j
}

// secretJob is like withPort, but returns a job in the victim's namespace with secretName in all its names.
func secretJob(id string, priority, port int, n *Node) *state.Job {
	j := withPort(secretName+"-ns", secretName+"-"+id, priority, port, n)
	g := &j.TaskGroups[0]
	g.Name = secretName + "-group"
	g.Tasks[0].Name = secretName + "-task"
	j.Meta = map[string]string{"k": secretName}
	g.Tasks[0].Config["image"] = "lib:1"
	g.Services = []state.Service{{Name: secretName + "-" + id, Provider: "nomad", PortLabel: "http",
		Tags: []string{secretName, "traefik.enable=true", "traefik.http.routers.r.rule=Host(`contested.example`)"}}}
	return j
}

// neighbors describes the jobs of the namespace shop, which interact with the victim's jobs in every possible way.
type neighbors struct {
	ids       []string   // IDs to substitute into route paths
	jobs      []string   // IDs of the jobs in shop
	preemptor *state.Job // would preempt an allocation of the victim
	squatter  *state.Job // would claim one of the victim's ingress hosts
}

func (c *workerCluster) createNeighbors() neighbors {
	ctx, w := c.t.Context(), api.WriteOptions{}
	c.importImage(c.leader, "app:1", 4, 1000)
	c.importImage(c.leader, "lib:1", 4, 1000)
	config := api.SchedulerConfigRequest{SchedulerAlgorithm: state.AlgorithmBinPack,
		PreemptionConfig: &state.PreemptionConfig{ServiceSchedulerEnabled: true}}
	_, err := c.root.SetSchedulerConfig(ctx, config, nil, w)
	if err != nil {
		c.t.Fatal(err)
	}
	out := neighbors{ids: []string{"default", "all", "lib:1", "shop", "pool", "data"},
		jobs: []string{"low", "web", "blocked", "writer"}, preemptor: withPort("shop", "high", 70, 8002, c.leader)}
	addIDs := func(allocs []api.AllocListItem) { out.ids = append(out.ids, allocs[0].ID, allocs[0].NodeID) }
	addIDs(c.runAsRoot(withPort("shop", "low", 10, 8001, c.victim), 1))
	addIDs(c.runAsRoot(secretJob("preempts", 90, 8001, c.victim), 1))
	addIDs(c.runAsRoot(secretJob("small", 10, 8002, c.leader), 1))
	pooled := secretJob("waits", 50, 8003, c.victim)
	pooled.NodePool = "pool"
	if _, err := c.root.PutNodePool(ctx, &state.NodePool{Name: "pool"}, w); err != nil {
		c.t.Fatal(err)
	}
	c.runAsRoot(pooled, 0)
	c.runAsRoot(withPort("shop", "blocked", 50, 8001, c.victim), 0)
	web := func(id, rule string) *state.Job {
		j := withPort("shop", id, 50, 8004, c.leader)
		j.TaskGroups[0].Services = []state.Service{{Name: id, Provider: "nomad", PortLabel: "http",
			Tags: []string{"traefik.enable=true", "traefik.http.routers.r.rule=" + rule}}}
		return j
	}
	addIDs(c.runAsRoot(web("web", "PathPrefix(`/`)"), 1))
	out.squatter = web("high", "Host(`contested.example`)")
	w.Namespace = secretName + "-ns"
	if _, err := c.root.PutVariable(ctx, secretName, map[string]string{secretName: "1"}, nil, w); err != nil {
		c.t.Fatal(err)
	}
	c.shareVolume()
	out.ids = append(out.ids, out.jobs...)
	time.Sleep(time.Minute)
	return out
}

// shareVolume makes the victim write to a volume of shop that a job in shop is waiting for. It also creates a volume in
// the victim's namespace.
func (c *workerCluster) shareVolume() {
	ctx, w := c.t.Context(), api.WriteOptions{}
	_, err := c.root.CreateVolume(ctx,
		api.VolumeCreateRequest{Name: "data", Namespace: "shop", NodeID: c.leader.ID()}, w)
	time.Sleep(10 * time.Second)
	_, own := c.root.CreateVolume(ctx,
		api.VolumeCreateRequest{Name: secretName, Namespace: secretName + "-ns", NodeID: c.leader.ID()}, w)
	_, share := c.root.ShareVolume(ctx, "data",
		api.VolumeShareRequest{Namespaces: []string{secretName + "-ns"}}, api.WriteOptions{Namespace: "shop"})
	if err := errors.Join(err, own, share); err != nil {
		c.t.Fatal(err)
	}
	for i, j := range []*state.Job{
		secretJob("writer", 50, 8005, c.leader), withPort("shop", "writer", 50, 8006, c.leader),
	} {
		g := &j.TaskGroups[0]
		g.Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: "data",
			AccessMode: "single-node-single-writer"}}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "v", Destination: "/v"}}
		c.runAsRoot(j, 1-i)
	}
}

// bodies returns the request bodies for read-only routes that take a body. A nil entry skips the route.
func (n *neighbors) bodies() map[string][]any {
	return map[string][]any{
		"job.plan":        {api.JobPlanRequest{Job: n.preemptor, Diff: true}, api.JobPlanRequest{Job: n.squatter}},
		"job.apply.plan":  {api.ApplyRequest{Jobs: []api.ApplyJob{{Job: n.preemptor}}}},
		"job.apply.check": {api.ApplyRequest{Jobs: []api.ApplyJob{{Job: n.preemptor}, {Job: n.squatter}}}},
		"job.pin":         {api.JobPinRequest{Jobs: []*state.Job{n.preemptor, n.squatter}}},
		"search.prefix":   {api.SearchRequest{}, api.SearchRequest{Prefix: secretName[:2]}},
		"search.fuzzy":    {api.FuzzySearchRequest{Text: secretName[:3]}},
		"image.layers":    {imageimport.Question{}},
		"room":            {state.RoomAsk{MemoryMB: 1 << 30}},

		"backup.configure":       {api.BackupSettingsRequest{}},
		"upgrade.plan":           {api.UpgradeRequest{}},
		"variable.compare":       {api.Variable{Items: map[string]string{"key": "value"}}},
		"volume.snapshot.create": {api.VolumeSnapshotRequest{}},
		"volume.restore":         {api.VolumeSnapshotRequest{Name: "daily"}},
		"csi.volume.register": {api.CSIVolumes{Volumes: []api.CSIVolume{{ID: "data", PluginID: "ebs",
			ExternalID: "v"}}}},
		"csi.volume.create":   {api.CSIVolumes{Volumes: []api.CSIVolume{{ID: "data", PluginID: "ebs"}}}},
		"csi.snapshot.create": {api.CSISnapshotList{Snapshots: []api.CSISnapshot{{SourceVolumeID: "data"}}}},

		"job.parse": nil, "job.convert": nil, "job.generate": nil, "registry.login": nil,
		"image.resolve": nil, "agent.leave": nil, "client.metadata.apply": nil, "ingress.take-ports": nil,
		"sso.issuer.put": nil, "sso.begin": nil, "sso.finish": nil, "sso.pipeline": nil, "stack.follow": nil,
	}
}

// TestResponsesHideOtherNamespaces calls every read-only route with a token that is limited to one namespace, plus read
// access to nodes, images and volumes. No response may contain a name from another namespace.
func TestResponsesHideOtherNamespaces(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		n := c.createNeighbors()
		c.denyAnonymous()
		shop := &state.ACLPolicy{Name: "shop", Node: state.AccessRead, Image: state.AccessRead,
			Volume: state.AccessRead, Namespaces: state.AllowAll("").Namespaces}
		shop.Namespaces[0].Name = "shop"
		token, bodies := c.tokenFor(shop), n.bodies()
		for _, r := range api.Routes() {
			list, known := bodies[r.Name]
			switch {
			case r.Capability.OfAgents() || r.Write || r.Upgrade || r.Method != http.MethodGet && r.Request == nil:
				continue
			case r.Method == http.MethodGet:
				list = []any{nil}
			case !known && r.Capability != api.CapOperatorWrite:
				t.Errorf("route %s has no request: add it to bodies", r.Name)
			}
			for _, body := range list {
				for _, path := range c.routePaths(&r, append(n.ids, n.preemptor.ID)) {
					c.wantHidden(token, r.Method, path, body)
				}
			}
		}
		c.wantNamesOnlyForRoot(shop, &n)
	})
}

// routePaths returns the paths of a route for each ID and for each query that affects the response.
func (c *workerCluster) routePaths(r *api.Route, ids []string) (paths []string) {
	if !strings.Contains(r.Path, "{id}") {
		ids = []string{""}
	}
	queries := []string{"", "namespace=shop", "namespace=*"}
	switch {
	case r.Where == api.AtAgent:
		queries = append(queries, "node_id="+c.victim.ID(), "namespace=shop&node_id="+c.leader.ID())
	case r.Name == "ingress.test":
		queries = []string{"url=http://contested.example/", "namespace=shop&url=http://contested.example/"}
	case r.Name == "event.stream":
		queries = []string{"index=1", "index=1&namespace=*"}
	case r.Stale:
		queries = append(queries, "stale")
	}
	for _, id := range ids {
		for _, q := range queries {
			paths = append(paths, strings.Replace(r.Path, "{id}", id, 1)+"?"+q)
		}
	}
	return paths
}

func (c *workerCluster) send(token, method, path string, body any) (status int, text string) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	return c.requestAs(token, c.leader, method, path, bytes.NewReader(data))
}

func (c *workerCluster) wantHidden(token, method, path string, body any) (status int) {
	status, text := c.send(token, method, path, body)
	// A volume's owner may see who it is shared with, and whose permission it needs to change the volume.
	text = strings.ReplaceAll(text, `"SharedWith":["`+secretName+`-ns"]`, "")
	if strings.HasPrefix(path, "/v1/volume/data/restore") {
		text = strings.ReplaceAll(text, `volume:write in namespace \"`+secretName+`-ns\"`, "")
	}
	if i := strings.Index(text, secretName); i >= 0 {
		c.t.Errorf("%s %s: …%s…", method, path, text[max(0, i-150):min(len(text), i+60)])
	}
	return status
}

// wantNamesOnlyForRoot checks the routes that need write access and describe other jobs. It also checks that a token
// with full access does see the names.
func (c *workerCluster) wantNamesOnlyForRoot(shop *state.ACLPolicy, n *neighbors) {
	shop.Name = "admin"
	shop.Node = state.AccessWrite
	shop.Image = state.AccessWrite
	shop.Volume = state.AccessWrite
	token := c.tokenFor(shop)
	all := c.tokenFor(state.AllowAll("all"))
	c.wantHidden(token, http.MethodPut, "/v1/jobs", api.JobRegisterRequest{Job: n.squatter})
	node := "/v1/node/" + c.victim.ID()
	for _, r := range []struct {
		method, path string
		body         any
	}{
		{http.MethodGet, node + "/why", nil},
		{http.MethodGet, "/v1/client/allocations/stats", nil},
		{http.MethodGet, "/v1/client/allocations/stats?node_id=" + c.victim.ID(), nil},
		{http.MethodPut, node + "/drain", api.DrainRequest{DrainSpec: &api.DrainSpec{}, DryRun: true}},
		{http.MethodPut, "/v1/job/high/plan", api.JobPlanRequest{Job: n.preemptor}},
		{http.MethodPut, "/v1/jobs/apply/plan", api.ApplyRequest{Jobs: []api.ApplyJob{{Job: n.preemptor}}}},
		{http.MethodDelete, "/v1/node/pool/pool", nil},
		{http.MethodDelete, "/v1/image/lib:1", nil},
	} {
		got := c.wantHidden(token, r.method, r.path, r.body)
		if want, text := c.send(all, r.method, r.path, r.body); got != want || !strings.Contains(text, secretName) {
			c.t.Errorf("%s %s: status %d; with full access, status %d and %.300s", r.method, r.path, got, want, text)
		}
	}
	for job, want := range map[string]string{
		"low":    "of another namespace, which has priority 90",
		"writer": "of another namespace and allows only one writer",
	} {
		_, text := c.send(token, http.MethodGet, "/v1/job/"+job+"/why?namespace=shop", nil)
		if !strings.Contains(text, want) {
			c.t.Errorf("the explanation for job %s lacks %q: %s", job, want, text)
		}
	}
}

// TestExecOnNodeNeedsCapability checks that write access allows exec into all tasks except those of the raw_exec
// driver.
func TestExecOnNodeNeedsCapability(t *testing.T) {
	drivers := func(n *Node) { n.c.opts.Drivers = []string{"fake", "exec"} }
	inSecureBubble(t, func(t *testing.T, in *secureCluster) {
		c := &workerCluster{secureCluster: in, leader: in.Nodes[0], root: in.Nodes[0].Root()}
		job := Job("mixed", 1)
		g := &job.TaskGroups[0]
		raw := g.Tasks[0]
		raw.Name = "raw"
		raw.Driver = "raw_exec"
		raw.Config = map[string]any{"command": "/bin/true"}
		isolated := raw
		isolated.Name, isolated.Driver = "isolated", "exec"
		g.Tasks = append(g.Tasks, raw, isolated)
		id := c.runAsRoot(job, 1)[0].ID
		for _, capabilities := range [][]string{nil, {string(api.CapAllocNodeExec)}} {
			token := c.tokenFor(&state.ACLPolicy{Name: fmt.Sprint("with-", len(capabilities)),
				Namespaces: []state.NamespaceRule{{Name: "default", Access: state.AccessWrite,
					Capabilities: capabilities}}})
			cl, err := api.New(api.Config{Addr: c.leader.API.Addr(), Dial: c.dialAsUser, Token: token})
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			for _, task := range []string{"t", "isolated", "raw", ""} {
				_, err := cl.Exec(t.Context(), api.ExecRequest{AllocID: id, Task: task, Command: []string{"true"}},
					api.ExecIO{})
				if errors.Is(err, api.ErrForbidden) != (capabilities == nil) {
					t.Errorf("exec into %q with %v: %v", task, capabilities, err)
				}
				err = cl.UnpackFiles(t.Context(), api.FileRequest{AllocID: id, Task: task}, bytes.NewReader(nil))
				if errors.Is(err, api.ErrForbidden) != (capabilities == nil) {
					t.Errorf("upload to %q with %v: %v", task, capabilities, err)
				}
			}
		}
	}, drivers)
}
