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

// networked is a herd whose allocations have addresses of their own.
type networked struct {
	h    *testbed.Testbed
	via  *testbed.Node
	pods map[string]pod // by the name of their node
	web  string         // the service's address and port

	image string // of hello, where there are containers
}

type pod struct {
	api.AllocListItem
	netns string // path of its network namespace
}

// TestNetwork: allocations have addresses of their own, and answer at their node's published ports.
func TestNetwork(t *testing.T) {
	o := testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec, Config: localhost, Prepare: narrow}
	job := fmt.Sprintf(webJob, "exec", "command", env.hello)
	image := ""
	if testbed.OuterUID() == 0 {
		image = helloImage(t)
		o.Driver, job = testbed.DriverContainerd, fmt.Sprintf(webJob, "docker", "image", "file://"+image)
	}
	s := &networked{h: form(t, o), image: image}
	s.via = s.h.Nodes[0]
	tap := tapEncrypted(t, s.h)
	command(t, s.via, 0, "job", "run", jobFile(t, job))
	s.look(t)
	t.Run("a published port answers on its node", s.published)
	t.Run("allocations reach each other", s.each)
	t.Run("everybody reaches the service", s.service)
	t.Run("a node's link takes smaller packets", s.narrowLink)
	t.Run("no network, and a port for the node alone", s.modes)
	t.Run("ports as Docker's users write them", s.habits)
	t.Run("nobody notices a roll-out", s.rollout)
	t.Run("another program flushes the rules", s.flushed)
	t.Run("an agent dies, and another version follows", s.agentDies)
	t.Run("a node dies, and another program has its port 53", s.nodeDies)
	t.Run("all of that was encrypted", func(t *testing.T) { onlyEncrypted(t, tap) })
	t.Run("nothing is left of a job", s.stopped)
}

// look finds the allocations, once all run.
func (s *networked) look(t *testing.T) {
	t.Helper()
	eventually(t, 20*time.Second, "an allocation on every node", func(ctx context.Context) error {
		live, err := running(ctx, s.via, "web")
		if err == nil && len(live) != len(s.h.Nodes) {
			err = fmt.Errorf("%d of %d run", len(live), len(s.h.Nodes))
		}
		s.pods = map[string]pod{}
		for _, n := range s.h.Nodes {
			for _, x := range live {
				if x.NodeName == n.Name {
					s.pods[n.Name] = pod{x, n.PodNetwork(x.NodeID, x.ID)}
				}
			}
		}
		return err
	})
}

func (s *networked) published(t *testing.T) {
	for _, n := range s.h.Nodes {
		p := s.pods[n.Name]
		if got, err := ask(t.Context(), p.netns, p.Ports[0].AllocIP+":80"); err != nil || got.Alloc != p.ID {
			t.Errorf("at its own address on %s, the allocation answers %+v, %v", n.Name, got, err)
		}
		for _, addr := range []string{n.IP.String(), "127.0.0.1"} {
			if got, err := ask(t.Context(), n.Network(), addr+":8080"); err != nil || got.Alloc != p.ID {
				t.Errorf("on %s, %s answers %+v, %v, want allocation %s", n.Name, addr, got, err, p.ID)
			}
		}
		if got, err := get(t.Context(), fmt.Sprintf("http://%s:8080/", n.IP)); err != nil || got.Alloc != p.ID {
			t.Errorf("from outside, %s answers %+v, %v, want allocation %s", n.Name, got, err, p.ID)
		}
	}
}

func (s *networked) each(t *testing.T) {
	for _, from := range s.pods {
		for _, to := range s.pods {
			if got, err := ask(t.Context(), from.netns, to.Ports[0].AllocIP+":80"); err != nil || got.Alloc != to.ID {
				t.Errorf("from %s, the allocation on %s answers %+v, %v", from.NodeName, to.NodeName, got, err)
			}
		}
	}
}

// service has every node and every allocation ask the service's address, where each allocation answers some.
func (s *networked) service(t *testing.T) {
	service, err := s.via.API.FindService(t.Context(), "web", api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.web = service.Address + ":80"
	for _, n := range s.h.Nodes {
		for _, from := range []string{s.pods[n.Name].netns, n.Network()} {
			eventually(t, 5*time.Second, "all answer for the service", s.meets(from, len(s.pods)))
		}
	}
}

// meets asks the service until so many allocations have answered. None may fail to.
func (s *networked) meets(from string, allocations int) func(context.Context) error {
	return func(ctx context.Context) error {
		met := map[string]bool{}
		for range 20 * allocations {
			got, err := ask(ctx, from, s.web)
			if err != nil {
				return err
			}
			met[got.Node] = true
		}
		if len(met) != allocations {
			return fmt.Errorf("only %v answered", slices.Sorted(maps.Keys(met)))
		}
		return nil
	}
}

// rollout replaces ten allocations while another one asks their service, over a new connection each time. Not one
// request may fail: there is no second try.
func (s *networked) rollout(t *testing.T) {
	file := func(version int) string {
		return jobFile(t, fmt.Sprintf(`job "many" {
  group "many" {
    count          = 10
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
	watched := serving{h: s.h, via: s.via}
	command(t, s.via, 0, "job", "run", "--detach", file(1))
	watched.healthy(t, "many")
	service, err := s.via.API.FindService(t.Context(), "many", api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.refused(t, "many")
	from := s.pods[s.h.Nodes[1].Name].netns
	addr := service.Address + ":80"
	got := steadily(t, 500, func() (string, error) {
		r, err := ask(t.Context(), from, addr)
		return r.Version, err
	}, func() {
		command(t, s.via, 0, "job", "run", "--detach", file(2))
		watched.healthy(t, "many")
		eventually(t, 15*time.Second, "the old allocations have ended", func(ctx context.Context) error {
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
		t.Errorf("answers by version: %v", got)
	}
	command(t, s.via, 0, "job", "stop", "--purge", "many")
}

// refused has allocations of a job call each other, though only others may call them.
func (s *networked) refused(t *testing.T, job string) {
	t.Helper()
	live, err := running(t.Context(), s.via, job)
	if err != nil {
		t.Fatal(err)
	}
	all := slices.Collect(maps.Values(live))
	for i, to := range all {
		from := all[(i+1)%len(all)]
		node := s.h.Nodes[slices.IndexFunc(s.h.Nodes, func(n *testbed.Node) bool { return n.Name == from.NodeName })]
		got, err := ask(t.Context(), node.PodNetwork(from.NodeID, from.ID), to.Address+":80")
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s on %s calls %s on %s, which allows only others: %+v, %v", from.Name, from.NodeName, to.Name,
				to.NodeName, got, err)
		}
	}
}

// steadily asks so many times a second while something is done, and counts the answers. Each request has to succeed.
func steadily(t *testing.T, perSecond int, ask func() (string, error), do func()) map[string]int {
	t.Helper()
	answers, done := map[string]int{}, make(chan struct{})
	var mu sync.Mutex
	var failed []error
	var asking sync.WaitGroup
	asking.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			asking.Go(func() {
				answer, err := ask()
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					failed = append(failed, err)
					return
				}
				answers[answer]++
			})
		}
	})
	func() {
		defer asking.Wait()
		defer close(done)
		do()
	}()
	t.Logf("answers: %v", answers)
	if len(failed) > 0 {
		t.Errorf("%d requests failed, the first with: %v", len(failed), failed[0])
	}
	return answers
}

func (s *networked) flushed(t *testing.T) {
	n := s.h.Nodes[1]
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs the nft program")
	}
	err := testbed.Within(n.Network(), func() error { return exec.Command("nft", "flush", "ruleset").Run() })
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, 2*time.Second, "the service answers again", s.meets(n.Network(), len(s.pods)))
	eventually(t, 2*time.Second, "the allocation says who it was", func(ctx context.Context) error {
		out, err := s.via.Drover(ctx, "alloc", "status", s.pods[n.Name].ID)
		if err == nil && !strings.Contains(out, "nft (process ") {
			err = fmt.Errorf("it says %s", out)
		}
		return err
	})
}

// agentDies: neither services nor their names need an agent, and no question is lost while both versions are there.
func (s *networked) agentDies(t *testing.T) {
	n := s.h.Nodes[1]
	from := s.pods[n.Name].netns
	steadily(t, 50, func() (string, error) {
		r, err := ask(t.Context(), from, s.web)
		return r.Node, errors.Join(err, s.namesWeb(from))
	}, func() {
		if err := n.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, from := range []string{n.Network(), from} {
			if err := s.meets(from, len(s.pods))(t.Context()); err != nil {
				t.Errorf("without an agent: %v", err)
			}
		}
		if err := n.StartAgent(); err != nil {
			t.Fatal(err)
		}
		eventually(t, 15*time.Second, "the node is back", well(n))
		upgrade(t, n)
	})
	if err := s.meets(n.Network(), len(s.pods))(t.Context()); err != nil {
		t.Errorf("with the next agent: %v", err)
	}
}

func (s *networked) nodeDies(t *testing.T) {
	n := s.h.Nodes[2]
	if err := n.PowerOff(); err != nil {
		t.Fatal(err)
	}
	delete(s.pods, n.Name)
	eventually(t, 15*time.Second, "the others answer alone", s.meets(s.via.Network(), len(s.pods)))
	if err := n.Boot(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Start("other.log", []string{"HELLO_ADDR=:53"}, env.hello); err != nil {
		t.Fatal(err)
	}
	if err := n.StartAgent(); err != nil {
		t.Fatal(err)
	}
	s.look(t)
	eventually(t, 15*time.Second, "all answer again", s.meets(s.via.Network(), len(s.pods)))
	if s.h.Driver != testbed.DriverContainerd {
		return // nobody would ask for names
	}
	eventually(t, 15*time.Second, "the node says who is in the way", func(ctx context.Context) error {
		out, err := s.via.Drover(ctx, "node", "status", n.Name)
		said := strings.Join(strings.Fields(out), " ")
		if err == nil && !(strings.Contains(said, "hello (process ") && strings.Contains(said, "has port 53 of")) {
			err = fmt.Errorf("it says %s", out)
		}
		return err
	})
	if err := s.namesWeb(s.via.Network()); err != nil {
		t.Errorf("names on another node: %v", err)
	}
}

func (s *networked) stopped(t *testing.T) {
	command(t, s.via, 0, "job", "stop", "--purge", "web")
	for _, n := range s.h.Nodes {
		eventually(t, 10*time.Second, "its network is gone", func(context.Context) error {
			return testbed.Within(n.Network(), func() error {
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

// ask asks hello at an address, on a new connection from a network namespace.
func ask(ctx context.Context, path, addr string) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var c net.Conn
	err = testbed.Within(path, func() (err error) {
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
	defer func() { _ = res.Body.Close() }() // read to its end
	return r, json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
}
