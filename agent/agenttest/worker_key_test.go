package agenttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// workerCluster is a secure cluster of two servers and two workers. The tests use the key of the worker named thief.
type workerCluster struct {
	*secureCluster
	leader, follower, victim, thief *Node
	root                            *api.Client
}

func withWorkers(t *testing.T, f func(t *testing.T, c *workerCluster)) {
	t.Helper()
	inSecureBubble(t, func(t *testing.T, in *secureCluster) {
		c := &workerCluster{secureCluster: in, leader: in.Nodes[0], follower: in.Nodes[1], victim: in.Nodes[2],
			thief: in.Nodes[3]}
		c.root = c.leader.Root()
		c.follower.Start()
		c.role = state.RoleWorker
		c.victim.Start()
		c.thief.Start()
		c.WaitReady(30 * time.Second)
		c.Eventually(30*time.Second, func() error { return c.checkVoters(2) })
		c.token = ""
		f(t, c)
	})
}

// dialAs returns a dialer that connects to peer ports with the key in a node's data directory.
func (c *workerCluster) dialAs(n *Node) func(ctx context.Context, _, addr string) (net.Conn, error) {
	keys := c.loadKeys(n)
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		raw, err := n.Host.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		conn, err := keys.Connect(ctx, raw)
		if err != nil {
			return nil, errors.Join(err, raw.Close())
		}
		return conn, nil
	}
}

func (c *workerCluster) loadKeys(n *Node) *trust.Member {
	keys, err := trust.Load(n.Dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return keys
}

// peer returns a client for the peer port of node at that authenticates as node as.
func (c *workerCluster) peer(as, at *Node) *api.Client {
	cl, err := api.New(api.Config{Addr: "http://" + at.Host.IP() + ":4647", NodeID: as.ID(), Dial: c.dialAs(as)})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// requestAsThief sends a request with the thief's key. It returns the response's error code, which is "" on success,
// and its body.
func (c *workerCluster) requestAsThief(at *Node, method, path string, body any,
	header http.Header) (code, text string) {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body)
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+at.Host.IP()+":4647"+path,
		bytes.NewReader(data))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header = header
	tr := &http.Transport{DialContext: c.dialAs(c.thief)}
	defer tr.CloseIdleConnections()
	res, err := tr.RoundTrip(req)
	if err != nil {
		c.t.Fatalf("%s %s at %s: %v", method, path, at.Name, err)
	}
	defer res.Body.Close()
	data, _ = io.ReadAll(res.Body)
	return res.Header.Get(api.HeaderError), string(data)
}

// nodeData is the data on a node that the thief must not be able to access.
type nodeData struct {
	volume *api.VolumeView
	alloc  api.AllocListItem
}

// createNodeData creates a volume and an allocation with a migratable disk on a node, and writes a file to each.
func (c *workerCluster) createNodeData(n *Node) (b nodeData) {
	name := "of-" + n.Name
	create := api.VolumeCreateRequest{Name: name, NodeID: n.ID(), Type: api.VolumeTypeCreated}
	if _, err := c.root.CreateVolume(c.t.Context(), create, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	b.volume = c.waitVolume(c.leader, name)
	if err := c.Run(c.leader, migratingJob(name, n)); err != nil {
		c.t.Fatal(err)
	}
	b.alloc = c.WaitRunning(c.leader, name, 1, time.Minute)[0]
	for _, dir := range []string{b.volume.Path, filepath.Join(c.allocDir(&b.alloc), "alloc/data")} {
		if err := os.WriteFile(filepath.Join(dir, "rows"), []byte("precious"), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	return b
}

func migratingJob(id string, n *Node) *state.Job {
	job := onNode(Job(id, 1), n)
	job.TaskGroups[0].EphemeralDisk = state.EphemeralDisk{SizeMB: 300, Sticky: true, Migrate: true}
	return job
}

// attack is a request to a peer route, with the error codes expected from a server and from another worker.
type attack struct {
	id                 string
	body               any
	atServer, atWorker string
}

// attacks returns a request for each peer route. Each impersonates the victim or targets the data of the receiving
// agent.
func (c *workerCluster) attacks(own nodeData, img *state.Image) map[string]attack {
	const no, ok = api.CodeForbidden, ""
	victim := c.victim.ID()
	node, _, err := c.root.Node(c.t.Context(), victim, api.QueryOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	public, _ := c.loadKeys(c.victim).PublicKey()
	refused := func(body any) attack { return attack{body: body, atServer: no, atWorker: no} }
	return map[string]attack{
		"node-protocol.ping":         {atServer: ok, atWorker: ok},
		"image.blob":                 {id: img.Digest, atServer: ok, atWorker: ok},
		"node-protocol.belongs":      {body: api.BelongsRequest{NodeID: victim}, atServer: ok, atWorker: no},
		"node-protocol.removed":      {body: api.RemovedRequest{NodeIDs: []string{victim}}, atServer: ok, atWorker: no},
		"node-protocol.certificates": {body: api.CertificatesRequest{}, atServer: ok, atWorker: no},

		"node-protocol.enrol":    refused(api.EnrolRequest{NodeID: victim, PublicKey: public}),
		"node-protocol.register": refused(api.RegisterRequest{Node: node.Node}),
		"node-protocol.poll":     refused(api.PollRequest{NodeID: victim}),
		"node-protocol.report":   refused(api.ReportRequest{Report: state.NodeReport{NodeID: victim, Boot: node.Boot}}),
		"node-protocol.network":  refused(api.NetworkRequest{NodeID: victim}),
		"node-protocol.keys":     refused(api.KeysRequest{NodeID: victim, PublicKey: public}),
		"node-protocol.probe-me": refused(api.ProbeMeRequest{NodeID: victim}),
		"node-protocol.datagram": refused(api.DatagramRequest{NodeID: victim, Purpose: api.PurposeGossip}),
		"node-protocol.share":    refused(api.ShareMountRequest{NodeID: victim, AllocID: own.alloc.ID, Key: "media"}),
		"node-protocol.transfer": refused(api.DataTransferRequest{NodeID: victim, VolumeDir: own.volume.Dir}),
		"node-protocol.variables": refused(api.VariablesRequest{NodeID: own.alloc.NodeID, AllocID: own.alloc.ID,
			Task: "t", Below: true}),
		"node-protocol.identity": refused(api.IdentityRequest{NodeID: own.alloc.NodeID, AllocID: own.alloc.ID,
			Task: "t", Name: state.DefaultIdentity}),

		"node-protocol.images":          refused(api.ImagePollRequest{NodeID: victim}),
		"node-protocol.images.copies":   refused(imageshare.CopyReport{NodeID: victim}),
		"node-protocol.images.sources":  refused(imageshare.SourceQuery{NodeID: victim}),
		"node-protocol.images.hold":     refused(api.ImageHoldRequest{NodeID: victim, Boot: node.Boot}),
		"node-protocol.images.announce": refused(api.ImageAnnounceRequest{NodeID: victim, Image: img, Restored: true}),
		"node-protocol.images.import":   {id: victim, atServer: no, atWorker: no},

		"node-protocol.registry.login": refused(api.NodeLoginRequest{NodeID: own.alloc.NodeID, AllocID: own.alloc.ID}),
		"node-protocol.registry.query": refused(api.NodeRegistryRequest{}),

		"node-protocol.catalog":       refused(api.CatalogRequest{NodeID: victim}),
		"node-protocol.catalog.token": refused(api.CatalogTokenRequest{NodeID: victim}),

		"node-protocol.calls":      refused(api.CallsRequest{Member: api.Member{ID: victim}}),
		"node-protocol.site-probe": refused(nil),

		"node-protocol.singletons": refused(api.SingletonRequest{NodeID: victim}),
		"node-protocol.wake":       refused(api.WakeRequest{NodeID: victim}),

		"node-protocol.log-destination": refused(api.LogDestinationRequest{NodeID: victim}),

		"node-protocol.gateway-certificate": refused(api.GatewayCertificateRequest{NodeID: victim}),

		"node-protocol.load":        refused(api.LoadRequest{}),
		"node-protocol.usage":       refused(api.UsageRequest{}),
		"node-protocol.volume":      refused(api.VolumeOrder{Name: own.volume.Name, Dir: own.volume.Dir, Remove: true}),
		"node-protocol.csi.call":    refused(api.CSICall{PluginID: "ebs"}),
		"node-protocol.csi.mount":   refused(api.CSIMountRequest{NodeID: own.alloc.NodeID, AllocID: own.alloc.ID}),
		"node-protocol.volume.data": {id: own.volume.Dir, atServer: no, atWorker: no},
		"node-protocol.pool.delta":  {id: "pool-volume", body: api.PoolDeltaRequest{}, atServer: no, atWorker: no},
		"node-protocol.disk":        {id: own.alloc.ID, atServer: no, atWorker: no},
		"node-protocol.logs":        refused(api.JobLogsRequest{}),
		"node-protocol.logs.store":  refused(api.StoreLogsRequest{NodeID: victim}),
		"node-protocol.logs.copies": refused(api.LogCopiesRequest{}),

		"node-protocol.logs.deleted": refused(api.DeletedLogs{}),
		"node-protocol.purged":       refused(api.PurgedRequest{NodeID: victim}),

		"node-protocol.pool":             refused(api.PoolSyncRequest{NodeID: victim}),
		"node-protocol.volume.snapshots": refused(api.VolumeDataRequest{}),
		"node-protocol.images.restore":   {id: "app:1", atServer: no, atWorker: no},
		"node-protocol.volume.export":    refused(nil),
		"node-protocol.volume.import":    refused(nil),

		"node-protocol.backup.save":           refused(nil),
		"node-protocol.backup.restore":        refused(nil),
		"node-protocol.backup.gateway.get":    refused(nil),
		"node-protocol.backup.gateway.put":    refused(nil),
		"node-protocol.backup.gateway.delete": refused(nil),

		"node-protocol.upgrade":      refused(api.UpgradeOrder{NodeID: victim}),
		"node-protocol.upgrade.file": {id: img.Digest, atServer: api.CodeNotFound, atWorker: no},

		"node-protocol.audit.report": refused(api.AuditReport{NodeID: victim}),
		"node-protocol.audit.export": refused(nil),

		"node-protocol.audit":     refused(nil),
		"node-protocol.webhook":   refused(nil),
		"node-protocol.progress":  refused(nil),
		"node-protocol.stats":     refused(nil),
		"node-protocol.probe":     refused(api.ProbeRequest{}),
		"node-protocol.leases":    refused(api.LeasesRequest{ServerID: c.thief.ID()}),
		"node-protocol.bootstrap": refused(api.BootstrapRequest{NodeID: c.thief.ID()}),
		"node-protocol.join":      refused(api.JoinRequest{NodeID: c.thief.ID(), Level: state.MaxLevel}),
		"node-protocol.level":     refused(api.AnnounceRequest{NodeID: c.thief.ID()}),
	}
}

// TestPeerRoutesAsWorker calls every peer route with the key of an unrelated worker, also with headers that claim
// another identity.
func TestPeerRoutesAsWorker(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		img := c.importImage(c.leader, "app:1", 4, 1000)
		c.waitHolders(c.leader, "app:1", c.Nodes...)
		for _, at := range []*Node{c.leader, c.follower, c.victim} {
			own := c.createNodeData(at)
			all := c.attacks(own, img)
			for _, r := range api.Routes() {
				if !r.Capability.OfAgents() && !strings.Contains(r.Path, "node-protocol") {
					continue
				}
				a, known := all[r.Name]
				if !known {
					t.Fatalf("peer route %s has no expectation: add it to attacks", r.Name)
				}
				c.expect(at, &r, a)
			}
			time.Sleep(5 * time.Second)
			if rows, err := os.ReadFile(filepath.Join(own.volume.Path, "rows")); string(rows) != "precious" {
				t.Errorf("the volume on %s has %q, %v", at.Name, rows, err)
			}
		}
	})
}

func (c *workerCluster) expect(at *Node, r *api.Route, a attack) {
	want := a.atServer
	path := strings.Replace(r.Path, "{id}", a.id, 1)
	if at == c.victim {
		want = a.atWorker
	}
	if code, text := c.requestAsThief(at, r.Method, path, a.body, http.Header{}); code != want {
		c.t.Errorf("%s at %s: got %q, want %q: %.200s", r.Name, at.Name, code, want, text)
	}
	if want != api.CodeForbidden {
		return
	}
	for _, via := range []string{"", c.leader.ID()} {
		forged := http.Header{api.HeaderNodeID: {c.victim.ID()}, api.HeaderSpeaker: {c.leader.ID()},
			api.HeaderAllowed: {"true"}, api.HeaderForwarded: {via}}
		// A follower does not forward a request that is marked as already forwarded.
		if code, text := c.requestAsThief(at, r.Method, path, a.body, forged); code != want &&
			code != api.CodeNotLeader {
			c.t.Errorf("%s at %s with forged headers: got %q, want %q: %.200s", r.Name, at.Name, code, want, text)
		}
	}
}

// TestUserRoutesAsWorker checks that a worker's key grants no access to the allocations or the agent of another node.
func TestUserRoutesAsWorker(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		own := c.createNodeData(c.victim)
		c.denyAnonymous()
		for _, r := range api.Routes() {
			path := strings.Replace(r.Path, "{id}", own.alloc.ID, 1)
			switch {
			case r.Where == api.AtAgent && r.Capability != api.CapStatus && r.Capability != api.CapNodeRead:
				path += "?node_id=" + c.victim.ID()
			case r.Where != api.AtOwner:
				continue
			}
			for _, at := range []*Node{c.leader, c.follower, c.victim} {
				h := http.Header{api.HeaderSpeaker: {c.leader.ID()}, api.HeaderAllowed: {"true"},
					"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"},
					"Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}}
				if code, text := c.requestAsThief(at, r.Method, path, nil, h); code != api.CodeForbidden {
					t.Errorf("%s at %s: got %q: %.200s", r.Name, at.Name, code, text)
				}
			}
		}
	})
}

func (c *workerCluster) denyAnonymous() {
	if _, err := c.root.DeleteACLPolicy(c.t.Context(), state.PolicyAnonymous, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(time.Second) // until the follower has applied the deletion
}

// TestWorkerReceivesOnlyDuringMove checks that a volume and an ephemeral disk can move between workers, and that the
// permission to read them expires with the move.
func TestWorkerReceivesOnlyDuringMove(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		own, ctx := c.createNodeData(c.victim), t.Context()
		if _, err := c.root.MoveVolume(ctx, own.volume.Name, c.thief.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := c.Run(c.leader, migratingJob(own.alloc.JobID, c.thief)); err != nil {
			t.Fatal(err)
		}
		moved := c.waitVolume(c.leader, own.volume.Name)
		next, _ := c.waitReplaced(c.leader, &own.alloc)
		if moved.NodeID != c.thief.ID() || next.NodeID != c.thief.ID() {
			t.Fatalf("the volume is on %s, the allocation on %s", moved.NodeName, next.NodeName)
		}
		for _, dir := range []string{moved.Path, filepath.Join(c.allocDir(next), "alloc/data")} {
			if rows, err := os.ReadFile(filepath.Join(dir, "rows")); string(rows) != "precious" {
				t.Errorf("%s has %q, %v", dir, rows, err)
			}
		}
		if _, err := c.peer(c.thief, c.victim).ReadDisk(ctx, own.alloc.ID); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("reading the disk after its migration: %v", err)
		}
		if _, err := c.peer(c.victim, c.thief).ReadVolume(ctx, moved.Dir); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("reading the volume after its move: %v", err)
		}
	})
}

// TestWorkerAddsNoImage checks that neither root on a worker nor the worker's key can add an image, and that users can
// still import images onto the worker.
func TestWorkerAddsNoImage(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ctx := t.Context()
		img := c.importImage(c.leader, "app:1", 1, 1000)
		c.denyAnonymous()
		for _, name := range []string{"app:1", "nginx:1"} {
			_, err := c.thief.Root().ImportImage(ctx, api.ImageImportRequest{Name: name}, archive("evil", 500), 500)
			if !errors.Is(err, api.ErrForbidden) {
				t.Errorf("root of a worker imports %s: %v", name, err)
			}
			for _, restored := range []bool{false, true} {
				evil := *img
				evil.Digest = "sha256:" + strings.Repeat("e", 64)
				evil.Names = []string{"docker.io/library/" + name}
				req := &api.ImageAnnounceRequest{NodeID: c.thief.ID(), Image: &evil, Restored: restored}
				if _, err := c.peer(c.thief, c.follower).AnnounceImage(ctx, req); !errors.Is(err, api.ErrForbidden) {
					t.Errorf("a worker announces %s, restored %t: %v", name, restored, err)
				}
			}
		}
		if all, _, err := c.root.Images(ctx, api.QueryOptions{}); err != nil || len(all) != 1 ||
			all[0].Digest != img.Digest {
			t.Fatalf("the cluster has %+v, %v", all, err)
		}
		r, _, err := c.root.SaveSnapshot(ctx, false)
		if err != nil {
			t.Fatal(err)
		}
		backup, _ := io.ReadAll(r)
		for _, via := range []*Node{c.leader, c.follower} {
			req := api.ImageImportRequest{Name: via.Name, NodeID: c.thief.ID(), Copies: 1}
			if _, err := via.Root().ImportImage(ctx, req, archive(via.Name, 500), 500); err != nil {
				t.Errorf("import on a worker through %s: %v", via.Name, err)
			}
		}
		if _, err := c.root.RestoreSnapshot(ctx, bytes.NewReader(backup), int64(len(backup))); err != nil {
			t.Fatal(err)
		}
		c.Eventually(2*time.Minute, func() error {
			all, _, err := c.root.Images(ctx, api.QueryOptions{})
			if len(all) != 3 {
				return fmt.Errorf("%d of 3 images are back after a restore: %w", len(all), err)
			}
			return nil
		})
	})
}
