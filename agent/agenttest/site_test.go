package agenttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// website runs the tasks of a cluster as web servers and observes them. A server listens on the port "http" after
// START_DELAY. It serves "/" and "/other", unless its file local/config contained "bad" at its start or last signal.
type website struct {
	*Cluster
	servers sync.WaitGroup

	mu         sync.Mutex
	running    map[*webServer]bool
	starts     map[string]int // number of servers started, by job
	minServing map[string]int // lowest number of working servers since deploy returned, by job
}

type webServer struct {
	site      *website
	spec      runtime.TaskSpec
	job       string
	config    string
	listening bool
	failing   bool
	stop      context.CancelFunc
}

// withSite runs a test on a cluster of three nodes whose tasks are web servers.
func withSite(t *testing.T, test func(t *testing.T, s *website, via *Node)) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		s := &website{
			Cluster: c, running: map[*webServer]bool{}, starts: map[string]int{}, minServing: map[string]int{},
		}
		for _, n := range c.Nodes {
			n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) { return s.launch(n, spec), nil })
		}
		defer s.servers.Wait()
		defer func() {
			for _, n := range c.Nodes {
				n.Die()
			}
		}()
		test(t, s, c.Nodes[0])
	})
}

func (s *website) launch(n *Node, spec runtime.TaskSpec) *webServer {
	ctx, stop := context.WithCancel(context.Background())
	w := &webServer{site: s, spec: spec, job: spec.Env["NOMAD_JOB_ID"], stop: stop}
	w.Signal(syscall.SIGHUP)
	s.locked(func() {
		s.running[w] = true
		s.starts[w.job]++
	})
	delay, _ := time.ParseDuration(spec.Env["START_DELAY"]) // 0 if unset
	s.servers.Go(func() {
		select {
		case <-time.After(delay + time.Millisecond): // by then, the previous run has closed its port
		case <-ctx.Done():
			return
		}
		ln, err := n.Host.Listen(ctx, ":"+spec.Env["NOMAD_PORT_http"])
		if err != nil {
			s.t.Errorf("task of %s: %v", w.job, err)
			return
		}
		server := &http.Server{Handler: w}
		defer context.AfterFunc(ctx, func() { server.Close() })()
		s.locked(func() { w.listening = true })
		_ = server.Serve(ln) // returns when the task stops
	})
	return w
}

// locked calls change with s.mu held, and then updates s.minServing.
func (s *website) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	for job, fewest := range s.minServing {
		serving := 0
		for w := range s.running {
			if w.job == job && w.listening && w.config != "bad" {
				serving++
			}
		}
		s.minServing[job] = min(fewest, serving)
	}
}

func (w *webServer) Signal(syscall.Signal) {
	text, _ := os.ReadFile(filepath.Join(w.spec.Dirs.Local, "config")) // empty if the file does not exist
	w.site.locked(func() { w.config = string(text) })
}

func (w *webServer) Close() {
	w.stop()
	w.site.locked(func() { delete(w.site.running, w) })
}

func (w *webServer) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.site.locked(func() {
		if w.config == "bad" || w.failing || r.URL.Path != "/" && r.URL.Path != "/other" {
			out.WriteHeader(http.StatusInternalServerError)
		}
	})
}

// siteJob returns a service job with an HTTP check of path whose interval is longer than min_healthy_time.
func siteJob(id string, count int, path string) *state.Job {
	j := rollingJob(id, count, "1")
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{DynamicPorts: []state.Port{{Label: "http"}}}}
	g.Services = []state.Service{{Name: id, Provider: "nomad", PortLabel: "http", Checks: []state.ServiceCheck{
		{Name: "up", Type: state.CheckHTTP, Path: path, Interval: 30 * time.Second, Timeout: time.Second},
	}}}
	return j
}

// withConfig adds a template for the file local/config to the job's task.
func withConfig(j *state.Job, mode, text string) *state.Job {
	tpl := state.Template{DestPath: "local/config", EmbeddedTmpl: text, ChangeMode: mode, Perms: "0644"}
	if mode == state.ChangeSignal {
		tpl.ChangeSignal = "SIGHUP"
	}
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{tpl}
	return j
}

// register registers a job, and fails the test on error.
func (s *website) register(j *state.Job) {
	s.t.Helper()
	if err := s.Run(s.Nodes[0], j); err != nil {
		s.t.Fatal(err)
	}
}

// deploy registers a job, waits until its deployment has succeeded, and starts tracking its lowest number of servers.
func (s *website) deploy(j *state.Job) {
	s.t.Helper()
	s.register(j)
	if d := s.waitDeployment(s.Nodes[0], j.ID, 10*time.Minute); d.Status != state.RolloutSuccessful {
		s.t.Fatalf("deployment of %s: %+v", j.ID, d)
	}
	s.locked(func() { s.minServing[j.ID] = j.TaskGroups[0].Count })
}

func (s *website) putVariable(path, value string) {
	s.t.Helper()
	_, err := s.Nodes[0].API.PutVariable(s.t.Context(), path, map[string]string{"v": value}, nil, api.WriteOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
}

// live returns the allocations of a job whose desired status is run.
func (s *website) live(job string) (out []api.AllocListItem) {
	s.t.Helper()
	all, err := s.Allocs(s.Nodes[0], job)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, a := range all {
		if a.DesiredStatus == state.DesiredRun {
			out = append(out, a)
		}
	}
	return out
}

// endpoints returns a check of the number of endpoints that the first node has for a service.
func (s *website) endpoints(service string, least, most int) func() error {
	return func() error {
		if got := len(endpointNodes(s.Nodes[0], service)); got < least || got > most {
			return fmt.Errorf("%s has %d endpoints, want %d to %d", service, got, least, most)
		}
		return nil
	}
}

// configured returns a check of how many running servers of a job have a configuration.
func (s *website) configured(job, config string, want int) func() error {
	return func() (err error) {
		s.locked(func() {
			var have []string
			got := 0
			for w := range s.running {
				if w.job != job {
					continue
				}
				have = append(have, w.config)
				if w.config == config {
					got++
				}
			}
			if got != want {
				err = fmt.Errorf("%s has the configurations %q, want %d of %q", job, have, want, config)
			}
		})
		return err
	}
}

// wantCounts checks the lowest number of servers that a job has had, and how many it has started.
func (s *website) wantCounts(job string, fewest, starts int) {
	s.t.Helper()
	var errs []error
	s.locked(func() {
		if got := s.minServing[job]; got != fewest {
			errs = append(errs, fmt.Errorf("%s was down to %d servers, want %d", job, got, fewest))
		}
		if got := s.starts[job]; got != starts {
			errs = append(errs, fmt.Errorf("%s has started %d servers, want %d", job, got, starts))
		}
	})
	if err := errors.Join(errs...); err != nil {
		s.t.Error(err)
	}
}
