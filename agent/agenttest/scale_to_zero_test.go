package agenttest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// sleeper is the job "web", which scales to zero. Its task is a web server that drops its connections when it stops.
type sleeper struct {
	*scaledJob
	arrived atomic.Int64 // requests that have reached a task
}

type abruptServer struct{ *http.Server }

func (abruptServer) Signal(syscall.Signal) {}
func (w abruptServer) Close()              { _ = w.Server.Close() }

// withSleeper deploys the job on a cluster with an ingress, and calls f.
func withSleeper(t *testing.T, o Options, idle time.Duration, f func(t *testing.T, s *sleeper)) {
	o.Ingress = true
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		s := &sleeper{scaledJob: &scaledJob{Cluster: c, t: t, via: c.Nodes[0], job: Job("web", 1)}}
		s.withCheck()
		s.rollOut()
		g := &s.job.TaskGroups[0]
		g.Networks[0].DynamicPorts = []state.Port{{Label: "http"}}
		g.Services[0].PortLabel = "http"
		g.Services[0].Ingress = &state.Ingress{Hosts: []string{"web.example.com"}}
		g.Scaling = &state.Scaling{Max: 1, Enabled: true,
			Policy: &state.ScalingPolicy{MilliRequests: 1e9, Cooldown: time.Minute, Idle: idle}}
		for _, n := range c.Nodes {
			n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) { return s.launch(n, spec) })
			defer n.Machine.Reboot()
		}
		s.run()
		c.waitDeployment(s.via, "web", time.Minute)
		f(t, s)
	})
}

func (s *sleeper) launch(n *Node, spec runtime.TaskSpec) (fake.Program, error) {
	if spec.Env["NOMAD_JOB_ID"] != "web" {
		return abruptServer{new(http.Server)}, nil
	}
	ln, err := n.Host.Listen(s.t.Context(), ":"+spec.Env["NOMAD_PORT_http"])
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		s.arrived.Add(1)
		if req.Header.Get("Upgrade") != "" {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(io.Discard, conn)
			return
		}
		body, _ := io.ReadAll(req.Body)
		work, _ := time.ParseDuration(string(body))
		time.Sleep(work)
		_, _ = w.Write(body)
	})}
	go func() { _ = server.Serve(ln) }()
	return abruptServer{server}, nil
}

// post sends a request that takes the given time through a node's ingress. The error includes a response other than
// 200.
func (s *sleeper) post(n *Node, work time.Duration) error {
	resp, err := (&http.Client{Transport: n.Ingress()}).Post("http://web.example.com/", "",
		strings.NewReader(work.String()))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && string(body) != work.String() {
		err = fmt.Errorf("Retry-After %s: %s", resp.Header.Get("Retry-After"), body)
	}
	return err
}

func (s *sleeper) wantServed(n *Node, within time.Duration) {
	s.t.Helper()
	start := time.Now()
	if err := s.post(n, 0); err != nil || time.Since(start) > within {
		s.t.Errorf("after %s: %v", time.Since(start), err)
	}
}

func (s *sleeper) wantRefused(n *Node, reason string) {
	s.t.Helper()
	start := time.Now()
	want := `Retry-After 5: 503 service unavailable: service "web" is not available: ` + reason + "\n"
	if err := s.post(n, 0); err == nil || err.Error() != want || time.Since(start) > 5*time.Second {
		s.t.Errorf("after %s: got %v, want %s", time.Since(start), err, want)
	}
}

func (s *sleeper) waitAsleep(limit time.Duration) {
	s.t.Helper()
	s.Eventually(limit, s.has(0, 0))
	s.Eventually(10*time.Second, func() error {
		if n := s.Tasks(); n > 0 {
			return fmt.Errorf("%d tasks are running", n)
		}
		return nil
	})
}

func (s *sleeper) setEligibility(n *Node, value string) {
	if _, err := s.via.API.SetEligibility(s.t.Context(), n.ID(), value, api.WriteOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sleeper) healthy() error {
	o, err := s.via.API.Overview(s.t.Context())
	if err == nil && len(o.Problems) > 0 {
		err = fmt.Errorf("problems: %+v", o.Problems)
	}
	return err
}

func TestSleepsWhenIdle(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	withSleeper(t, Options{Servers: 1, Clients: 1}, 15*time.Minute, func(t *testing.T, s *sleeper) {
		conn, err := s.admin.Dial(t.Context(), net.JoinHostPort(s.Nodes[1].Host.IP(), "80"))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "101") {
			t.Fatal(line, err)
		}
		time.Sleep(16 * time.Minute)
		conn.Close()
		time.Sleep(15*time.Minute - time.Second)
		if g, _ := s.status(); g.Desired != 1 || len(g.Events) > 0 {
			t.Fatalf("the group has slept too early: %+v", g)
		}
		s.waitAsleep(10 * time.Second)
		s.Always(5*time.Second, s.healthy)

		drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
		if _, err := s.via.API.DrainNode(t.Context(), s.Nodes[1].ID(), drain, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := s.via.API.CollectGarbage(t.Context()); err != nil {
			t.Fatal(err)
		}
		dependent := Job("client", 1)
		dependent.DependsOn = []state.Dependency{{Job: "web", Condition: state.DependsHealthy}}
		resp, err := s.via.API.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: dependent}, api.WriteOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(resp.Warnings), `job "client" uses service "web"`) {
			t.Fatalf("got %+v, %v", resp, err)
		}
		s.WaitRunning(s.via, "client", 1, 10*time.Second)
		j, _, err := s.via.API.Job(t.Context(), "web", api.QueryOptions{})
		if err != nil || j.Status != state.JobStatusRunning || !j.JobSummary.Summary["g"].Sleeping {
			t.Fatalf("got %+v, %v", j, err)
		}
		s.wantServed(s.Nodes[1], 500*time.Millisecond)
	})
}

func TestManyRequestsWakeOnce(t *testing.T) {
	withSleeper(t, Options{Servers: 3}, 10*time.Second, func(t *testing.T, s *sleeper) {
		s.job.TaskGroups[0].Tasks[0].Config = map[string]any{"start_block_for": "3s"}
		s.run()
		s.waitAsleep(time.Minute)
		var requests sync.WaitGroup
		for i := range 200 {
			requests.Go(func() { s.wantServed(s.Nodes[i%3], 4*time.Second) })
		}
		s.Always(3*time.Second, s.healthy)
		requests.Wait()
		g, _ := s.status()
		if len(g.Events) != 2 || g.Events[0].By != state.ScaledByWake || s.arrived.Load() != 200 ||
			strings.Count(string(s.logs.Bytes()), "woke a task group") != 1 {
			t.Errorf("%d requests arrived; events: %+v", s.arrived.Load(), g.Events)
		}
	})
}

func TestWakeFailures(t *testing.T) {
	withSleeper(t, Options{Servers: 1}, 10*time.Second, func(t *testing.T, s *sleeper) {
		n := s.Nodes[0]
		s.waitAsleep(time.Minute)
		s.setEligibility(n, state.NodeIneligible)
		s.wantRefused(n, "it cannot be scheduled")
		s.Always(time.Minute, s.has(1, 1)) // so that the problem stays visible
		s.setEligibility(n, state.NodeEligible)
		s.wantServed(n, time.Second)

		s.scale(api.ScaleRequest{Count: new(0)})
		s.waitAsleep(time.Second)
		s.wantRefused(n, "it has been scaled to zero manually")
		s.Eventually(5*time.Second, s.reports("held at 0"))
		s.scale(api.ScaleRequest{Count: new(1)})
		if s.reports("held at 0")() == nil {
			t.Error("the override is still reported after it was replaced")
		}
		s.Always(time.Minute, s.has(1, 1))
		s.scale(api.ScaleRequest{Auto: true})
		s.waitAsleep(10 * time.Second)

		s.scale(api.ScaleRequest{Count: new(0)}) // while it sleeps
		s.wantRefused(n, "it has been scaled to zero manually")
		s.scale(api.ScaleRequest{Auto: true})
		s.Always(2*time.Second, s.has(0, 0))

		s.job.TaskGroups[0].Update.MaxSurge = new(0) // so that the stable version does not start
		s.job.TaskGroups[0].Tasks[0].Config = map[string]any{"start_error": "broken"}
		s.run()
		s.wantRefused(n, "it is failing to start")
		s.Always(time.Minute, s.has(1, 1))
		if j, _, err := n.API.Job(t.Context(), "web", api.QueryOptions{}); err != nil || s.healthy() == nil ||
			j.Rollout.Status == state.RolloutSuccessful {
			t.Errorf("the broken version is not reported: %+v, %v", j, err)
		}
	})
}

func TestSleeperServesDuringBrokenDeployment(t *testing.T) {
	for name, breakGroup := range map[string]func(*state.TaskGroup){
		"task":   func(g *state.TaskGroup) { g.Tasks[0].Config = map[string]any{"start_error": "broken"} },
		"memory": func(g *state.TaskGroup) { g.Tasks[0].Resources.MemoryMB = 1 << 20 },
		"constraint": func(g *state.TaskGroup) {
			g.Constraints = []state.Constraint{{LTarget: "${meta.rack}", Operand: "=", RTarget: "none"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSleeper(t, Options{Servers: 1}, 10*time.Second, func(t *testing.T, s *sleeper) {
				s.waitAsleep(time.Minute)
				g := &s.job.TaskGroups[0]
				g.Update.HealthyDeadline, g.Update.ProgressDeadline = 20*time.Second, 40*time.Second
				breakGroup(g)
				s.run()

				for range 4 {
					s.wantServed(s.via, time.Second)
					time.Sleep(30 * time.Second)
				}
				if s.healthy() == nil {
					t.Error("the broken version is not reported")
				}
			})
		})
	}
}

func TestWakeWhileAgentsFail(t *testing.T) {
	withSleeper(t, Options{Servers: 3, Clients: 1}, 20*time.Second, func(t *testing.T, s *sleeper) {
		worker := s.Nodes[3]
		s.via = worker
		for _, server := range s.Nodes[:3] {
			s.setEligibility(server, state.NodeIneligible)
		}
		s.waitAsleep(time.Minute)
		worker.Stop()
		var request sync.WaitGroup
		request.Go(func() { s.wantServed(worker, 10*time.Second) })
		time.Sleep(5 * time.Second)
		worker.Start()
		request.Wait()

		s.waitAsleep(time.Minute)
		leader := s.Leader()
		leader.Crash()
		s.wantServed(worker, 10*time.Second)
		s.Always(22*time.Second, s.has(1, 1)) // requests at the failed node are unknown
		leader.Restart()

		s.waitAsleep(time.Minute)
		s.Nodes[0].Die()
		s.Nodes[1].Die()
		s.wantRefused(worker, "the cluster cannot start it at the moment")
	})
}

// TestWakeOnFailedNode places the allocation on a node whose failure has not been detected yet.
func TestWakeOnFailedNode(t *testing.T) {
	withSleeper(t, Options{Servers: 1, Clients: 1}, 10*time.Second, func(t *testing.T, s *sleeper) {
		worker := s.Nodes[1]
		failWhileAsleep := func(fail func()) {
			s.waitAsleep(time.Minute)
			time.Sleep(time.Second)
			s.setEligibility(s.via, state.NodeIneligible)
			fail()
		}
		failWhileAsleep(worker.Crash)
		time.AfterFunc(time.Second, func() { s.setEligibility(s.via, state.NodeEligible) })
		s.wantServed(s.via, 30*time.Second)
		worker.Restart()
		s.WaitReady(time.Minute)

		failWhileAsleep(worker.Die)
		time.AfterFunc(time.Second, func() { s.setEligibility(s.via, state.NodeEligible) })
		s.wantServed(s.via, 15*time.Second)
		worker.Restart()
		s.WaitReady(time.Minute)

		s.job.TaskGroups[0].Update.MaxSurge = new(0) // it must not run twice, so the node is awaited
		s.run()
		s.waitDeployment(s.via, "web", time.Minute)
		failWhileAsleep(worker.Crash)
		time.AfterFunc(time.Second, func() { s.setEligibility(s.via, state.NodeEligible) })
		start := time.Now()
		err := s.post(s.via, 0)
		if err == nil || !strings.Contains(err.Error(), "its node is unreachable") || time.Since(start) > time.Minute {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
		worker.Restart()
		s.Eventually(time.Minute, func() error { return s.post(s.via, 0) })
	})
}

// TestWakeThroughRestartedServer checks that the ingress of a server learns of a new endpoint although Raft has not
// resumed replicating to that server, which takes up to 10 seconds after a long outage.
func TestWakeThroughRestartedServer(t *testing.T) {
	withSleeper(t, Options{Servers: 3}, 10*time.Second, func(t *testing.T, s *sleeper) {
		s.via = s.Leader()
		follower := s.Nodes[(slices.Index(s.Nodes, s.via)+1)%3]
		s.setEligibility(follower, state.NodeIneligible)
		s.job.TaskGroups[0].Tasks[0].Env = map[string]string{"VERSION": "2"} // leaves the follower
		s.run()
		for _, outage := range []time.Duration{22 * time.Second, 25 * time.Second, 28 * time.Second} {
			s.waitAsleep(time.Minute)
			time.Sleep(time.Second)
			follower.Crash()
			time.Sleep(outage)
			follower.Restart()
			time.Sleep(time.Second)
			s.wantServed(follower, 2*time.Second)
		}
	})
}

func TestWarnsAboutGroupThatNeverRan(t *testing.T) {
	withSleeper(t, Options{Servers: 1}, 10*time.Second, func(t *testing.T, s *sleeper) {
		warns := func() bool {
			resp, err := s.via.API.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: s.job}, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(fmt.Sprint(resp.Warnings), `group "g" has never run`)
		}
		g := &s.job.TaskGroups[0]
		g.Count = 0
		if warns() {
			t.Error("got a warning about a group that has run")
		}
		s.job.ID, s.job.Name = "other", "other"
		g.Services[0].Name, g.Services[0].Ingress.Hosts = "other", []string{"other.example.com"}
		if !warns() {
			t.Error("got no warning about a new group with a count of 0")
		}
	})
}

// TestNoRequestFailsWhileFallingAsleep sends slow requests, which cannot be repeated, at times around the one at which
// the group goes to sleep.
func TestNoRequestFailsWhileFallingAsleep(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withSleeper(t, Options{Servers: 1, Clients: 2}, time.Second, func(t *testing.T, s *sleeper) {
		announced := func() error {
			g, err := s.status()
			if err == nil && (g.Load == nil || g.Load.Sleep != "idle; sleeps in 0s") {
				err = fmt.Errorf("load: %+v", g.Load)
			}
			return err
		}
		for round := range 50 {
			for start := time.Now(); announced() != nil; time.Sleep(20 * time.Millisecond) {
				if time.Since(start) > time.Minute {
					t.Fatal(announced())
				}
			}
			time.Sleep(1950*time.Millisecond + time.Duration(round)*2*time.Millisecond) // rounds are 2 s apart
			var requests sync.WaitGroup
			for i := range 20 {
				requests.Go(func() {
					time.Sleep(time.Duration(i) * 10 * time.Millisecond)
					if err := s.post(s.Nodes[i%3], 2*time.Second); err != nil {
						t.Errorf("round %d: %v", round, err)
					}
				})
			}
			requests.Wait()
		}
		slept := strings.Count(string(s.logs.Bytes()), "no requests for 1s")
		if s.arrived.Load() != 1000 || slept < 5 || slept > 45 {
			t.Errorf("%d requests arrived, and the group slept in %d of 50 rounds", s.arrived.Load(), slept)
		}
	})
}
