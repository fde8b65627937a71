package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

// webJob writes a job that publishes port 8080 on every node. Without an image, it runs native processes.
func webJob(t *testing.T, image string) string {
	return helloJob{ID: "web", Type: "system", Count: 1, Image: image, Group: testbed.WebService,
		Network: "mode = \"bridge\"\nport \"http\" {\nstatic = 8080\nto = 80\n}"}.file(t)
}

// networkScenario is a cluster whose allocations use the pod network.
type networkScenario struct {
	bed  *testbed.Testbed
	via  *testbed.Node
	pods map[string]testbed.Pod // by node name
	web  string                 // the service's address and port

	image string // image of hello, if the cluster runs containers
}

// TestNetwork checks allocations that have their own IP addresses and published ports.
func TestNetwork(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec, Config: localhostConfig, Prepare: lowerMTU}
	image := ""
	if testbed.OuterUID() == 0 {
		image = helloImage(t)
		o.Driver = testbed.DriverContainerd
	}
	s := &networkScenario{bed: newCluster(t, o), image: image}
	s.via = s.bed.Nodes[0]
	tap := tapEncrypted(t, s.bed)
	command(t, s.via, 0, "job", "run", webJob(t, image))
	s.findPods(t)
	t.Run("a published port responds on its node", s.published)
	t.Run("allocations reach each other", s.podToPod)
	t.Run("all nodes and allocations reach the service", s.service)
	t.Run("a node has a smaller MTU", s.mixedMTU)
	t.Run("mode none and a port on loopback", s.modes)
	t.Run("Docker-style ports", s.dockerPorts)
	t.Run("no request fails during a rollout", s.rollout)
	t.Run("another program flushes the rules", s.flushed)
	t.Run("an agent is killed and upgraded", s.agentKilled)
	t.Run("a node fails and returns with port 53 in use", s.nodeFailure)
	t.Run("all traffic was encrypted", func(t *testing.T) { wantOnlyEncrypted(t, tap) })
	t.Run("a stopped job leaves no links", s.stopped)
}

// findPods waits until an allocation is running on every node and records them.
func (s *networkScenario) findPods(t *testing.T) {
	t.Helper()
	eventually(t, 20*time.Second, "an allocation on every node", func(ctx context.Context) error {
		live, err := runningAllocs(ctx, s.via, "web")
		if err == nil && len(live) != len(s.bed.Nodes) {
			err = fmt.Errorf("%d of %d are running", len(live), len(s.bed.Nodes))
		}
		s.pods = map[string]testbed.Pod{}
		for _, a := range live {
			s.pods[a.NodeName] = s.bed.Pod(a)
		}
		return err
	})
}

func (s *networkScenario) published(t *testing.T) {
	for _, n := range s.bed.Nodes {
		p := s.pods[n.Name]
		got, err := testbed.GetFrom(t.Context(), p.NetNS, p.Ports[0].AllocIP+":80")
		if err != nil || got.Alloc != p.ID {
			t.Errorf("at its own address on %s, the allocation responds with %+v, %v", n.Name, got, err)
		}
		for _, addr := range []string{n.IP.String(), "127.0.0.1"} {
			if got, err := testbed.GetFrom(t.Context(), n.NetNS(), addr+":8080"); err != nil || got.Alloc != p.ID {
				t.Errorf("on %s, %s responds with %+v, %v, want allocation %s", n.Name, addr, got, err, p.ID)
			}
		}
		if got, err := testbed.GetFrom(t.Context(), outside, n.IP.String()+":8080"); err != nil || got.Alloc != p.ID {
			t.Errorf("from outside, %s responds with %+v, %v, want allocation %s", n.Name, got, err, p.ID)
		}
	}
}

func (s *networkScenario) podToPod(t *testing.T) {
	for _, from := range s.pods {
		for _, to := range s.pods {
			if got, err := testbed.GetFrom(t.Context(), from.NetNS, to.Ports[0].AllocIP+":80"); err != nil ||
				got.Alloc != to.ID {
				t.Errorf("from %s, the allocation on %s responds with %+v, %v", from.NodeName, to.NodeName, got, err)
			}
		}
	}
}

// service checks that every node and every allocation reaches all allocations through the service's address.
func (s *networkScenario) service(t *testing.T) {
	service, err := s.via.API.FindService(t.Context(), "web", api.QueryOptions{})
	must(t, err)
	s.web = service.Address + ":80"
	for _, n := range s.bed.Nodes {
		for _, from := range []string{s.pods[n.Name].NetNS, n.NetNS()} {
			eventually(t, 5*time.Second, "all allocations respond for the service", s.reachesAll(from, len(s.pods)))
		}
	}
}

// reachesAll returns a condition that holds when a batch of requests to the service all succeed and reach the given
// number of allocations.
func (s *networkScenario) reachesAll(from string, allocations int) func(context.Context) error {
	return func(ctx context.Context) error {
		seen := map[string]bool{}
		for range 20 * allocations {
			got, err := testbed.GetFrom(ctx, from, s.web)
			if err != nil {
				return err
			}
			seen[got.Node] = true
		}
		if len(seen) != allocations {
			return fmt.Errorf("only %v responded", slices.Sorted(maps.Keys(seen)))
		}
		return nil
	}
}

// rollout replaces ten allocations while another allocation calls their service over a new connection each time.
// Requests are not retried, and none may fail.
func (s *networkScenario) rollout(t *testing.T) {
	file := func(version int) string {
		return helloJob{ID: "many", Count: 10, MemoryMB: 32, Network: testbed.PodNetwork + "\nallow_from = [\"web\"]",
			Env: map[string]string{"HELLO_ADDR": ":80", "HELLO_VERSION": fmt.Sprint(version)}, Group: `
    shutdown_delay = "3s" # while other tests run, a node may need longer than half a second to update its rules
    update {
      max_parallel     = 5
      min_healthy_time = "0s"
    }
    service {
      name = "many"
      port = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "5s"
      }
    }`}.file(t)
	}
	watched := servingScenario{bed: s.bed, via: s.via}
	command(t, s.via, 0, "job", "run", "--detach", file(1))
	watched.waitDeployed(t, "many")
	service, err := s.via.API.FindService(t.Context(), "many", api.QueryOptions{})
	must(t, err)
	s.checkPolicyRejects(t, "many")
	from := s.pods[s.bed.Nodes[1].Name].NetNS
	addr := service.Address + ":80"
	got := withTraffic(t, 500, func() (string, error) {
		r, err := testbed.GetFrom(t.Context(), from, addr)
		return r.Version, err
	}, func() {
		command(t, s.via, 0, "job", "run", "--detach", file(2))
		watched.waitDeployed(t, "many")
		eventually(t, 15*time.Second, "the old allocations have stopped", func(ctx context.Context) error {
			allocs, _, err := s.via.API.JobAllocations(ctx, "many", api.QueryOptions{})
			for _, a := range allocs {
				if a.JobVersion == 0 && a.ClientStatus != state.ClientComplete {
					err = fmt.Errorf("allocation %s is %s", a.ID, a.ClientStatus)
				}
			}
			return err
		})
	})
	if got["1"] == 0 || got["2"] == 0 {
		t.Errorf("responses by version: %v", got)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "many")
}

// checkPolicyRejects checks that the allocations of a job cannot call each other, because its network policy allows
// only another service.
func (s *networkScenario) checkPolicyRejects(t *testing.T, job string) {
	t.Helper()
	live, err := runningAllocs(t.Context(), s.via, job)
	must(t, err)
	all := slices.Collect(maps.Values(live))
	for i, to := range all {
		from := all[(i+1)%len(all)]
		got, err := testbed.GetFrom(t.Context(), s.bed.Pod(from).NetNS, to.Address+":80")
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s on %s calls %s on %s, which allows only others: %+v, %v", from.Name, from.NodeName, to.Name,
				to.NodeName, got, err)
		}
	}
}

// withTraffic calls request perSecond times a second while do runs, and counts the responses. Every request must
// succeed.
func withTraffic(t *testing.T, perSecond int, request func() (string, error), do func()) map[string]int {
	t.Helper()
	responses, done := map[string]int{}, make(chan struct{})
	var mu sync.Mutex
	var failed []error
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			wg.Go(func() {
				response, err := request()
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					failed = append(failed, err)
					return
				}
				responses[response]++
			})
		}
	})
	func() {
		defer wg.Wait()
		defer close(done)
		do()
	}()
	t.Logf("responses: %v", responses)
	if len(failed) > 0 {
		t.Errorf("%d requests failed; first error: %v", len(failed), failed[0])
	}
	return responses
}

func (s *networkScenario) flushed(t *testing.T) {
	n := s.bed.Nodes[1]
	need.Program(t, "nft")
	err := testbed.InNetNS(n.NetNS(), func() error { return exec.Command("nft", "flush", "ruleset").Run() })
	must(t, err)
	eventually(t, 2*time.Second, "the service responds again", s.reachesAll(n.NetNS(), len(s.pods)))
	eventually(t, 2*time.Second, "the allocation's status names the program",
		prints(s.via, "nft (process ", "alloc", "status", s.pods[n.Name].ID))
}

// agentKilled checks that services and DNS work without an agent, and that no query is lost while the old and new
// versions overlap.
func (s *networkScenario) agentKilled(t *testing.T) {
	n := s.bed.Nodes[1]
	from := s.pods[n.Name].NetNS
	withTraffic(t, 50, func() (string, error) {
		r, err := testbed.GetFrom(t.Context(), from, s.web)
		return r.Node, errors.Join(err, s.resolveWeb(t.Context(), from))
	}, func() {
		must(t, n.KillAgent(t.Context()))
		for _, from := range []string{n.NetNS(), from} {
			if err := s.reachesAll(from, len(s.pods))(t.Context()); err != nil {
				t.Errorf("without an agent: %v", err)
			}
		}
		must(t, n.StartAgent())
		eventually(t, 15*time.Second, "the agent is healthy again", n.CheckHealthy)
		upgrade(t, n)
	})
	if err := s.reachesAll(n.NetNS(), len(s.pods))(t.Context()); err != nil {
		t.Errorf("with the upgraded agent: %v", err)
	}
}

func (s *networkScenario) nodeFailure(t *testing.T) {
	n := s.bed.Nodes[2]
	must(t, n.PowerOff())
	delete(s.pods, n.Name)
	eventually(t, 15*time.Second, "only the remaining allocations respond", s.reachesAll(s.via.NetNS(), len(s.pods)))
	must(t, n.Boot())
	if _, err := n.Start("other.log", []string{"HELLO_ADDR=:53"}, env.hello); err != nil {
		t.Fatal(err)
	}
	must(t, n.StartAgent())
	s.findPods(t)
	eventually(t, 15*time.Second, "all allocations respond again", s.reachesAll(s.via.NetNS(), len(s.pods)))
	if s.bed.Driver != testbed.DriverContainerd {
		return // no resolver runs without containers
	}
	eventually(t, 15*time.Second, "the node's status names the program on port 53", func(ctx context.Context) error {
		out, err := s.via.Drover(ctx, "node", "status", n.Name)
		output := strings.Join(strings.Fields(out), " ")
		if err == nil && !(strings.Contains(output, "hello (process ") &&
			strings.Contains(output, "is using port 53 of")) {
			err = fmt.Errorf("the output is %s", out)
		}
		return err
	})
	if err := s.resolveWeb(t.Context(), s.via.NetNS()); err != nil {
		t.Errorf("DNS on another node: %v", err)
	}
}

func (s *networkScenario) stopped(t *testing.T) {
	command(t, s.via, 0, "job", "stop", "--purge", "web")
	for _, n := range s.bed.Nodes {
		eventually(t, 10*time.Second, "the allocation's link is removed", func(context.Context) error {
			return testbed.InNetNS(n.NetNS(), func() error {
				links, err := net.Interfaces()
				for _, l := range links {
					if err == nil && strings.HasPrefix(l.Name, "dr") && strings.Contains(l.Name, "-") {
						err = fmt.Errorf("%s has link %s", n.Name, l.Name)
					}
				}
				return err
			})
		})
	}
}
