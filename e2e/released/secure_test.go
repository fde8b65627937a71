package released

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// subnet is the subnet of the archived cluster, whose allocations use their node's address.
const subnet = "10.30.0"

// secureCluster is a cluster of current agents on the data of the secure archive.
type secureCluster struct {
	*agenttest.Cluster
	t              *testing.T
	server, client *agenttest.Node
	responses      map[string]json.RawMessage
	allocs         map[string][]api.AllocListItem // as recorded from the release, by job
	listeners      map[string]*http.Server        // stand-ins for the tasks, by allocation ID
	restored       bool
}

func credentials(t *testing.T, dir string) (c Credentials) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, CredentialsFile))
	if err := errors.Join(err, json.Unmarshal(text, &c)); err != nil {
		t.Fatal(err)
	}
	return c
}

// withSecureArchives calls withSecureArchive for every release that has secure clusters.
func withSecureArchives(t *testing.T, restore bool, test func(*testing.T, *secureCluster)) {
	for _, commit := range All()[1:] {
		t.Run(commit, func(t *testing.T) { withSecureArchive(t, commit, restore, test) })
	}
}

// withSecureArchive starts the server and runs a test in virtual time. If restore is set, the server has lost its data
// and starts from the backup.
func withSecureArchive(t *testing.T, commit string, restore bool, test func(*testing.T, *secureCluster)) {
	dir, responses := unpack(t, commit)
	access := credentials(t, dir)
	err := os.Rename(filepath.Join(dir, "client"), filepath.Join(dir, subnet+"-n2"))
	opts := agenttest.Options{
		Servers: 1, Clients: 1, Idle: true, Subnet: subnet, Drivers: []string{"exec", "containerd"},
		Config: func(i int, cfg *config.Config) { cfg.Client.Enabled = i == 1 },
	}
	if restore {
		opts.Membership = func(i int) *agent.Membership {
			if i > 0 {
				return &agent.Membership{}
			}
			return &agent.Membership{Restore: filepath.Join(dir, "backup.snap"), RecoveryCode: access.RecoveryCode}
		}
	} else {
		err = errors.Join(err, os.Rename(filepath.Join(dir, "server"), filepath.Join(dir, subnet+"-n1")))
	}
	if err != nil {
		t.Fatal(err)
	}
	simtime.Test(t, func(t *testing.T) {
		c := &secureCluster{Cluster: agenttest.New(t, dir, opts), t: t, responses: responses,
			allocs: map[string][]api.AllocListItem{}, listeners: map[string]*http.Server{}}
		defer c.Close()
		c.server, c.client = c.Nodes[0], c.Nodes[1]
		c.restored = restore
		c.server.Name, c.client.Name = "m1", "m2"
		user := c.Net.Host("10.0.9.8")
		c.server.API, err = api.New(api.Config{Addr: c.server.API.Addr(), Token: access.Token,
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return user.Dial(ctx, addr) }})
		if err != nil {
			t.Fatal(err)
		}
		for _, job := range []string{"shop", "proxy"} {
			var allocs []api.AllocListItem
			if err := json.Unmarshal(responses["/v1/job/"+job+"/allocations"], &allocs); err != nil {
				t.Fatal(err)
			}
			for _, a := range allocs {
				defer c.listen(a).Close()
			}
			c.allocs[job] = allocs
		}
		// virtual time starts in the year 2000
		time.Sleep(time.Until(time.Unix(0, c.allocs["proxy"][0].CreateTime).Add(time.Hour)))
		c.server.Start()
		c.Eventually(time.Minute, func() error {
			_, err := Get(t.Context(), c.server.API, "/v1/jobs")
			if err == nil && restore {
				_, err = c.server.Root().ResumeBackups(t.Context())
			}
			return err
		})
		test(t, c)
	})
}

func addressOf(a api.AllocListItem) string {
	return fmt.Sprintf("%s:%d", a.Ports[0].HostIP, a.Ports[0].HostPort)
}

// listen responds to the checks of an allocation.
func (c *secureCluster) listen(a api.AllocListItem) io.Closer {
	l, err := c.client.Host.Listen(c.t.Context(), addressOf(a))
	if err != nil {
		c.t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go func() { _ = s.Serve(l) }() // until it is closed
	c.listeners[a.ID] = s
	return s
}

// serving returns nil if all three allocations are running and ready.
func (c *secureCluster) serving() error {
	for job, allocs := range c.allocs {
		s, err := c.server.API.FindService(c.t.Context(), job, api.QueryOptions{})
		if err != nil {
			return err
		}
		if s.Serving != len(allocs) {
			return fmt.Errorf("%d of %d allocations of %s are ready", s.Serving, len(allocs), job)
		}
	}
	return c.Settled(c.server, 3)
}

// reattach starts the worker's agent while its tasks are running, and checks that they stay ready and are not
// restarted.
func (c *secureCluster) reattach() {
	c.t.Helper()
	running := restoreMachine(c.t, c.client)
	c.client.Start()
	if c.restored { // its allocations are unknown until it has registered
		c.Eventually(10*time.Second, c.serving)
	}
	c.Always(2*time.Minute, c.serving)
	if got := c.Starts(); got != running || running != 3 {
		c.t.Fatalf("%d tasks were running and %d were started, want 3 and 3", running, got)
	}
}

// havePassword returns a condition that holds if both tasks of shop were started with the given password.
func (c *secureCluster) havePassword(want string) func() error {
	return func() error {
		for _, a := range c.allocs["shop"] {
			spec, _ := c.client.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "app"})
			if got := spec.Env["PASSWORD"]; got != want {
				return fmt.Errorf("%s has the password %q, want %q", a.Name, got, want)
			}
		}
		return nil
	}
}

// upstreamsAre returns a condition that holds if the proxy's template lists exactly these allocations.
func (c *secureCluster) upstreamsAre(allocs ...api.AllocListItem) func() error {
	return func() error {
		text, err := os.ReadFile(filepath.Join(c.client.Dir, "client", "allocs", c.allocs["proxy"][0].ID, "proxy",
			"local", "upstreams"))
		var want []string
		for _, a := range allocs {
			want = append(want, addressOf(a))
		}
		slices.Sort(want)
		if got := slices.Sorted(strings.FieldsSeq(string(text))); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the proxy's upstreams are %q, want %q", got, want)
		}
		return err
	}
}

// TestSecureDataDirectoriesOpen checks that current agents keep the keys, tokens, variables and allocations of a secure
// cluster, and that the checks and templates of allocations started by the release keep working.
func TestSecureDataDirectoriesOpen(t *testing.T) {
	withSecureArchives(t, false, func(t *testing.T, c *secureCluster) {
		compareResponses(t, c.server, c.responses)
		c.reattach()
		if _, _, err := c.client.API.Jobs(t.Context(), api.QueryOptions{}); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("a request without a token: %v, want it refused", err)
		}
		if self, err := c.server.API.AgentSelf(t.Context()); err != nil ||
			self.Stats["state"]["level"] != fmt.Sprint(state.MaxLevel) {
			t.Errorf("%+v, %v; want level %d", self, err, state.MaxLevel)
		}

		items := map[string]string{"password": "second-password"}
		if _, err := c.server.API.PutVariable(t.Context(), "shop/db", items, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(5*time.Minute, c.havePassword("second-password"))
		c.Eventually(time.Minute, c.serving)

		shop := c.allocs["shop"]
		if err := c.listeners[shop[0].ID].Close(); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error {
			a, _, err := c.server.API.Allocation(t.Context(), shop[0].ID,
				api.QueryOptions{Namespace: shop[0].Namespace})
			if err == nil && a.Ready {
				err = errors.New("the allocation is ready although its check fails")
			}
			return err
		})
		c.Always(30*time.Second, c.upstreamsAre(shop...)) // nomadService ignores checks, as in Nomad
		defer c.listen(shop[0]).Close()
		c.Eventually(time.Minute, c.serving)

		scale := api.ScaleRequest{Count: new(1)}
		w := api.WriteOptions{Namespace: shop[0].Namespace}
		if _, err := c.server.API.Scale(t.Context(), shop[0].JobID, scale, w); err != nil {
			t.Fatal(err)
		}
		first := slices.MinFunc(shop, func(a, b api.AllocListItem) int { return a.Index - b.Index })
		c.Eventually(2*time.Minute, c.upstreamsAre(first))
	})
}

// TestUpgradeWithReboot checks that allocations restart with their secrets and receive traffic when the node's first
// start with the current agent follows a reboot.
func TestUpgradeWithReboot(t *testing.T) {
	withSecureArchives(t, false, func(t *testing.T, c *secureCluster) {
		secrets, err := filepath.Glob(filepath.Join(c.client.Dir, "client", "allocs", "*", "*", "secrets", "*"))
		if err != nil || len(secrets) == 0 {
			t.Fatal("no secrets in the archive", err)
		}
		for _, path := range secrets { // they were in memory
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		c.client.Start()
		c.Eventually(2*time.Minute, c.havePassword("first-password"))
		time.Sleep(2 * time.Minute) // the proxy restarts when its upstreams return
		c.Always(time.Minute, c.serving)
		c.Eventually(time.Second, c.upstreamsAre(c.allocs["shop"]...))
	})
}

// TestSecureBackupRestores checks that `drover up --restore` with the release's backup and recovery code restores its
// tokens and variables, and that the node rejoins with its tasks.
func TestSecureBackupRestores(t *testing.T) {
	withSecureArchives(t, true, func(t *testing.T, c *secureCluster) {
		c.reattach()
		// encrypted with two different keys
		for version, want := range map[uint64]string{1: "old-password", 2: "new-password"} {
			v, _, err := c.server.API.Variable(t.Context(), "mail/smtp", &version, api.QueryOptions{})
			if err != nil || v.Items["password"] != want {
				t.Errorf("version %d of the variable: %+v, %v; want %s", version, v, err, want)
			}
		}
	})
}
