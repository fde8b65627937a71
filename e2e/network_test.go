package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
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

const webJob = `job "web" {
  type = "system"
  group "web" {
    network {
      mode = "bridge"
      port "http" {
        static = 8080
        to     = 80
      }
    }
    service {
      name = "web"
      port = "http"
    }
    task "web" {
      driver = %q
      config {
        %s = %q
      }
      env {
        HELLO_NODE = "${node.unique.name}"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}
`

// networkScenario is a cluster whose allocations use the pod network.
type networkScenario struct {
	bed  *testbed.Testbed
	via  *testbed.Node
	pods map[string]pod // by node name
	web  string         // the service's address and port

	image string // image of hello, if the cluster runs containers
}

type pod struct {
	api.AllocListItem
	netns string // path of its network namespace
}

// TestNetwork checks allocations that have their own IP addresses and published ports.
func TestNetwork(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec, Config: localhostConfig, Prepare: lowerMTU}
	job := fmt.Sprintf(webJob, "exec", "command", env.hello)
	image := ""
	if testbed.OuterUID() == 0 {
		image = helloImage(t)
		o.Driver, job = testbed.DriverContainerd, fmt.Sprintf(webJob, "docker", "image", "file://"+image)
	}
	s := &networkScenario{bed: newCluster(t, o), image: image}
	s.via = s.bed.Nodes[0]
	tap := tapEncrypted(t, s.bed)
	command(t, s.via, 0, "job", "run", jobFile(t, job))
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
		s.pods = map[string]pod{}
		for _, n := range s.bed.Nodes {
			for _, a := range live {
				if a.NodeName == n.Name {
					s.pods[n.Name] = pod{a, n.PodNetNS(a.NodeID, a.ID)}
				}
			}
		}
		return err
	})
}

func (s *networkScenario) published(t *testing.T) {
	for _, n := range s.bed.Nodes {
		p := s.pods[n.Name]
		if got, err := getFrom(t.Context(), p.netns, p.Ports[0].AllocIP+":80"); err != nil || got.Alloc != p.ID {
			t.Errorf("at its own address on %s, the allocation responds with %+v, %v", n.Name, got, err)
		}
		for _, addr := range []string{n.IP.String(), "127.0.0.1"} {
			if got, err := getFrom(t.Context(), n.NetNS(), addr+":8080"); err != nil || got.Alloc != p.ID {
				t.Errorf("on %s, %s responds with %+v, %v, want allocation %s", n.Name, addr, got, err, p.ID)
			}
		}
		if got, err := get(t.Context(), fmt.Sprintf("http://%s:8080/", n.IP)); err != nil || got.Alloc != p.ID {
			t.Errorf("from outside, %s responds with %+v, %v, want allocation %s", n.Name, got, err, p.ID)
		}
	}
}

func (s *networkScenario) podToPod(t *testing.T) {
	for _, from := range s.pods {
		for _, to := range s.pods {
			if got, err := getFrom(t.Context(), from.netns, to.Ports[0].AllocIP+":80"); err != nil ||
				got.Alloc != to.ID {
				t.Errorf("from %s, the allocation on %s responds with %+v, %v", from.NodeName, to.NodeName, got, err)
			}
		}
	}
}

// service checks that every node and every allocation reaches all allocations through the service's address.
func (s *networkScenario) service(t *testing.T) {
	service, err := s.via.API.FindService(t.Context(), "web", api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.web = service.Address + ":80"
	for _, n := range s.bed.Nodes {
		for _, from := range []string{s.pods[n.Name].netns, n.NetNS()} {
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
			got, err := getFrom(ctx, from, s.web)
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
		return jobFile(t, fmt.Sprintf(`job "many" {
  group "many" {
    count          = 10
    shutdown_delay = "3s" # while other tests run, a node may need longer than half a second to update its rules
    update {
      max_parallel     = 5
      min_healthy_time = "0s"
    }
    network {
      mode       = "bridge"
      allow_from = ["web"]
      port "http" { to = 80 }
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
    }
    task "many" {
      driver = "exec"
      config { command = %q }
      env {
        HELLO_ADDR    = ":80"
        HELLO_VERSION = "%d"
      }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}
`, env.hello, version))
	}
	watched := servingScenario{bed: s.bed, via: s.via}
	command(t, s.via, 0, "job", "run", "--detach", file(1))
	watched.waitDeployed(t, "many")
	service, err := s.via.API.FindService(t.Context(), "many", api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.checkPolicyRejects(t, "many")
	from := s.pods[s.bed.Nodes[1].Name].netns
	addr := service.Address + ":80"
	got := withTraffic(t, 500, func() (string, error) {
		r, err := getFrom(t.Context(), from, addr)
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
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Collect(maps.Values(live))
	for i, to := range all {
		from := all[(i+1)%len(all)]
		node := s.bed.Nodes[slices.IndexFunc(s.bed.Nodes, func(n *testbed.Node) bool {
			return n.Name == from.NodeName
		})]
		got, err := getFrom(t.Context(), node.PodNetNS(from.NodeID, from.ID), to.Address+":80")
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
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Second, "the service responds again", s.reachesAll(n.NetNS(), len(s.pods)))
	eventually(t, 2*time.Second, "the allocation's status names the program", func(ctx context.Context) error {
		out, err := s.via.Drover(ctx, "alloc", "status", s.pods[n.Name].ID)
		if err == nil && !strings.Contains(out, "nft (process ") {
			err = fmt.Errorf("the output is %s", out)
		}
		return err
	})
}

// agentKilled checks that services and DNS work without an agent, and that no query is lost while the old and new
// versions overlap.
func (s *networkScenario) agentKilled(t *testing.T) {
	n := s.bed.Nodes[1]
	from := s.pods[n.Name].netns
	withTraffic(t, 50, func() (string, error) {
		r, err := getFrom(t.Context(), from, s.web)
		return r.Node, errors.Join(err, s.resolveWeb(from))
	}, func() {
		if err := n.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, from := range []string{n.NetNS(), from} {
			if err := s.reachesAll(from, len(s.pods))(t.Context()); err != nil {
				t.Errorf("without an agent: %v", err)
			}
		}
		if err := n.StartAgent(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 15*time.Second, "the agent is healthy again", agentHealthy(n))
		upgrade(t, n)
	})
	if err := s.reachesAll(n.NetNS(), len(s.pods))(t.Context()); err != nil {
		t.Errorf("with the upgraded agent: %v", err)
	}
}

func (s *networkScenario) nodeFailure(t *testing.T) {
	n := s.bed.Nodes[2]
	if err := n.PowerOff(); err != nil {
		t.Fatal(err)
	}
	delete(s.pods, n.Name)
	eventually(t, 15*time.Second, "only the remaining allocations respond", s.reachesAll(s.via.NetNS(), len(s.pods)))
	if err := n.Boot(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Start("other.log", []string{"HELLO_ADDR=:53"}, env.hello); err != nil {
		t.Fatal(err)
	}
	if err := n.StartAgent(); err != nil {
		t.Fatal(err)
	}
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
	if err := s.resolveWeb(s.via.NetNS()); err != nil {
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

// getFrom sends a request to hello over a new connection from the network namespace at path.
func getFrom(ctx context.Context, path, addr string) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var c net.Conn
	err = testbed.InNetNS(path, func() (err error) {
		c, err = new(net.Dialer).DialContext(ctx, "tcp4", addr)
		return err
	})
	if err != nil {
		return r, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return r, err
	}
	res, err := client.Do(req)
	if err != nil {
		return r, err
	}
	defer func() { _ = res.Body.Close() }() // nothing to flush
	return r, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
}
