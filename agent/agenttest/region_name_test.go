package agenttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func createdInEU(first *Node) { first.Region = "eu" }

func (c *Cluster) renameRegion(name string) {
	c.t.Helper()
	_, err := c.Leader().Root().RenameRegion(c.t.Context(), &api.RenameRegionRequest{Name: name}, api.WriteOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
}

// checkRegion returns an error unless an agent reports the region, accepts requests for it, and lists all agents and
// nodes in it.
func (n *Node) checkRegion(want string) error {
	client, err := api.New(api.Config{Addr: n.API.Addr(), Region: want,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return n.c.admin.Dial(ctx, addr) }})
	if err != nil {
		return err
	}
	defer client.Close()

	ctx := n.c.t.Context()
	nodes, _, err := client.Nodes(ctx, api.QueryOptions{})
	if err != nil {
		return fmt.Errorf("%s: %w", n.Name, err)
	}

	got := []string{n.agent.Self().Region}
	for _, node := range nodes {
		if node.Status == state.NodeStatusReady {
			got = append(got, node.Region)
		}
	}
	for _, m := range n.agent.Members() {
		got = append(got, m.Region)
	}
	if slices.ContainsFunc(got, func(region string) bool { return region != want }) {
		return fmt.Errorf("%s reports the regions %q, want %s", n.Name, got, want)
	}
	return nil
}

func (c *Cluster) awaitRegion(want string) {
	c.t.Helper()
	c.Eventually(30*time.Second, func() (err error) {
		for _, n := range c.Nodes {
			if n.Running() {
				err = errors.Join(err, n.checkRegion(want))
			}
		}
		return err
	})
}

// regionJob returns a job whose task on each node has the region in its environment and in a template.
func regionJob() *state.Job {
	j := Job("probe", 1)
	j.Type, j.TaskGroups[0].ReschedulePolicy = state.JobTypeSystem, state.ReschedulePolicy{}

	task := &j.TaskGroups[0].Tasks[0]
	task.Env = map[string]string{"WHERE": "${node.region}"}
	task.Templates = []state.Template{{
		EmbeddedTmpl: `{{ env "node.region" }}`, DestPath: "local/region", ChangeMode: state.ChangeNoop, Perms: "0644",
	}}
	return j
}

// checkProbe returns an error unless the node's task of regionJob has the given values.
func (n *Node) checkProbe(env, template string) error {
	running := n.Machine.Running()
	if len(running) == 0 {
		return fmt.Errorf("%s runs no task", n.Name)
	}

	spec, _ := n.Machine.Spec(running[0])
	rendered, err := os.ReadFile(filepath.Join(spec.Dirs.Local, "region"))
	if spec.Env["WHERE"] != env || spec.Env["NOMAD_REGION"] != env || string(rendered) != template {
		return fmt.Errorf("%s: the task has %q, %q and the file %q (%v)", n.Name, spec.Env["WHERE"],
			spec.Env["NOMAD_REGION"], rendered, err)
	}
	return nil
}

func (c *Cluster) awaitProbes(env, template string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.Eventually(30*time.Second, func() error { return n.checkProbe(env, template) })
	}
}

// TestMachinesInheritTheRegion joins machines with no region and with another one, renames the region, and restarts the
// agents without a quorum.
func TestMachinesInheritTheRegion(t *testing.T) {
	tier.Slow(t, "takes about 5 seconds")
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		if err := c.Run(c.Nodes[0], regionJob()); err != nil {
			t.Fatal(err)
		}
		worker := c.Nodes[3]
		worker.Region = "mars"
		c.joinAll()
		c.awaitRegion("eu")
		c.awaitProbes("eu", "eu")

		t.Log("the region is renamed")
		const registered = "node registered: node=n4"
		registrations := strings.Count(string(c.logs.Bytes()), registered)
		c.renameRegion("paris")
		c.awaitRegion("paris")
		c.awaitProbes("eu", "paris")
		if err := worker.checkRegion("eu"); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("a request for the former name: %v", err)
		}

		time.Sleep(2 * time.Minute)
		logs := string(c.logs.Bytes())
		if got := strings.Count(logs, registered) - registrations; got > 1 { // the host's free space may change
			t.Errorf("the worker has registered %d more times", got)
		}
		if got := strings.Count(logs, "configured=mars"); got != 2 {
			t.Errorf("the worker has warned %d times, want once for each name", got)
		}
		if strings.Contains(logs, "configured=global") || c.Starts() != len(c.Nodes) {
			t.Errorf("the default region causes a warning, or tasks were restarted (%d starts)", c.Starts())
		}

		t.Log("a server and the worker restart without a leader")
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range []*Node{c.Nodes[1], worker} {
			n.Restart()
			c.Always(5*time.Second, func() error {
				if got := n.agent.Self().Region; got != "paris" {
					return fmt.Errorf("%s is in region %s", n.Name, got)
				}
				return n.checkProbe("eu", "paris")
			})
		}
	}, createdInEU)
}

// TestJobsSurviveARename checks that a job with the region's former name can still be changed, and that identities get
// the new name.
func TestJobsSurviveARename(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		via, ctx, w := c.Nodes[0], t.Context(), api.WriteOptions{}
		web, other := Job("web", 1), Job("other", 1)
		web.Region, other.Region = "eu", "eu"
		if err := c.Run(via, web); err != nil {
			t.Fatal(err)
		}
		first := c.WaitRunning(via, "web", 1, time.Minute)[0]

		c.renameRegion("paris")
		if err := c.Run(via, other); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("a new job with the former name: %v", err)
		}

		web.TaskGroups[0].Count = 2
		res, err := via.API.RegisterJob(ctx, &api.JobRegisterRequest{Job: web}, w)
		if err != nil || !strings.Contains(strings.Join(res.Warnings, "\n"), `now named "paris"`) {
			t.Fatalf("update: %+v, %v", res, err)
		}
		running := c.WaitRunning(via, "web", 2, time.Minute)
		if !slices.ContainsFunc(running, func(a api.AllocListItem) bool { return a.ID == first.ID }) {
			t.Error("the first allocation was replaced")
		}

		if _, err := via.API.RevertJob(ctx, "web", 0, nil, w); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 1, time.Minute)

		if err := c.Run(via, identityJob("app")); err != nil {
			t.Fatal(err)
		}
		_, claims, err := verifyAsThirdParty(ctx, via.API, c.secretFile(c.awaitTask("app", "t"), "nomad_vault.jwt"))
		if want := "paris:default:app:g:t:vault"; err != nil || claims["sub"] != want {
			t.Errorf("the subject is %v (%v), want %s", claims["sub"], err, want)
		}
	}, createdInEU)
}

// TestRegionAfterRestore checks that a restore into a running cluster keeps its name, and that a cluster which is
// restored on a new machine gets the name in the snapshot.
func TestRegionAfterRestore(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		server := c.Nodes[0]
		c.role = state.RoleWorker
		c.Nodes[1].Start()
		c.WaitReady(time.Minute)
		backup, restored := c.backup(server), c.saveForRestore()

		c.renameRegion("paris")
		c.awaitRegion("paris")
		_, err := server.Root().RestoreSnapshot(t.Context(), bytes.NewReader(backup), int64(len(backup)))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // generations count seconds, and the worker follows only a higher one
		c.awaitRegion("paris")

		server.Die()
		c.nextMembership = restored
		c.Nodes[2].Start()
		c.resume(c.Nodes[2])
		c.awaitRegion("eu")
	}, createdInEU)
}

// TestDedicatedServerSavesTheRegion restarts a server that never polls, while it cannot apply its log.
func TestDedicatedServerSavesTheRegion(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		server := c.Nodes[1]
		c.nextMembership = &agent.Membership{Token: c.token, Servers: []string{"10.0.0.1"}, ServerOnly: true}
		server.Start()
		c.awaitRegion("eu")
		time.Sleep(5 * time.Second)

		c.Nodes[0].Crash()
		server.Crash()
		c.nextMembership = &agent.Membership{ServerOnly: true}
		server.Restart()
		if self := server.agent.Self(); self.Region != "eu" || self.Client {
			t.Errorf("the server is %+v", self)
		}
	}, createdInEU)
}

// TestBootstrapStoresTheRegion configures only one of the first servers, which need not become the leader.
func TestBootstrapStoresTheRegion(t *testing.T) {
	second := func(i int, c *config.Config) {
		if i == 1 {
			c.Region = "eu"
		}
	}
	inBubble(t, Options{Servers: 3, Config: second}, func(_ *testing.T, c *Cluster) { c.awaitRegion("eu") })
}

// TestExistingClusterKeepsConfiguredRegions checks that only a new cluster stores a configured region.
func TestExistingClusterKeepsConfiguredRegions(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		time.Sleep(5 * time.Second)
		server.Stop()
		server.Region = "eu"
		server.Start()
		c.WaitReady(time.Minute)
		time.Sleep(5 * time.Second)

		view, _, err := worker.API.Region(t.Context(), api.QueryOptions{})
		if err != nil || view.Stored || view.Name != "eu" || worker.agent.Self().Region != "global" {
			t.Errorf("the region is %+v (%v), and the worker's is %s", view, err, worker.agent.Self().Region)
		}

		c.renameRegion("eu")
		c.awaitRegion("eu")
	})
}
