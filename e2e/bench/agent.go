package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// settleFor is what elections, first registrations and memory that is given back take after a start.
const settleFor = 20 * time.Second

func agentFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.repeated(f)
	idle := f.Duration("idle", 30*time.Second, "how long idle agents are watched")
	return func(ctx context.Context) error {
		w, err := testbed.OpenWire()
		if err != nil {
			return err
		}
		err = measureAgents(ctx, b, w, *idle)
		return errors.Join(err, w.Close(), testbed.RemoveTraces(b.dir))
	}
}

// measureAgents starts agents one after the other, each a cluster of its own, and then watches all of them at the same
// time.
func measureAgents(ctx context.Context, b *bench, w *testbed.Wire, idle time.Duration) error {
	start := b.bound("start", "s", atMost, 1)
	container := b.figure("container", "s")
	memory := b.bound("idle-memory", "MB", atMost, 60)
	cpu := b.bound("idle-cpu", "% of a core", atMost, 1)
	tar := filepath.Join(b.dir, "hello.tar")
	if img, err := image.Build(b.hello, image.Config{}); err != nil {
		return err
	} else if err := image.WriteTar(img, tar, "example.test/hello:1"); err != nil {
		return err
	}
	var pids []int
	for i := range b.runs {
		s, err := newSolo(w, b, fmt.Sprintf("m%d", i+1))
		if err != nil {
			return err
		}
		began := time.Now()
		if err := s.start(ctx, b.drover); err != nil {
			return err
		}
		start.add(time.Since(began).Seconds())
		if testbed.OuterUID() == 0 {
			if err := s.runOnce(ctx, tar); err != nil { // takes the image in
				return err
			}
			began = time.Now()
			if err := s.runOnce(ctx, tar); err != nil {
				return err
			}
			container.add(time.Since(began).Seconds())
		}
		pid, err := s.pid(b.drover)
		if err != nil {
			return err
		}
		pids = append(pids, pid)
	}
	if len(container.values) == 0 {
		container.add(0)
		container.name += " (left out: needs root)"
	}
	say("watching %d idle agents for %s", len(pids), idle)
	if err := pause.For(ctx, settleFor); err != nil {
		return err
	}
	before, err := usages(pids)
	if err != nil {
		return err
	}
	if err := pause.For(ctx, idle); err != nil {
		return err
	}
	after, err := usages(pids)
	for i, u := range after {
		memory.add(float64(u.RSS) / 1e6)
		cpu.add(100 * (u.CPU - before[i].CPU).Seconds() / idle.Seconds())
	}
	return err
}

func usages(pids []int) (out []gauge.Usage, err error) {
	for _, pid := range pids {
		u, err := gauge.ReadUsage(pid)
		if err != nil {
			return nil, err
		}
		out = append(out, u)
	}
	return out, nil
}

// solo is one agent --dev on a machine of its own.
type solo struct {
	*testbed.Machine
	api  *api.Client
	jobs int
}

func newSolo(w *testbed.Wire, b *bench, name string) (*solo, error) {
	m, err := w.NewMachine(name, filepath.Join(b.dir, name), false)
	if err != nil {
		return nil, err
	}
	s := &solo{Machine: m}
	if s.api, err = api.New(api.Config{Addr: fmt.Sprintf("http://%s:4646", m.IP), Retries: -1}); err != nil {
		return nil, err
	}
	return s, m.Boot()
}

// start starts the agent and waits until it takes work, in containers too where it can.
func (s *solo) start(ctx context.Context, drover string) error {
	_, err := s.Start("agent.log", nil, drover, "agent", "--dev", "--insecure",
		"--node", s.Name, "--bind", s.IP.String(), "--data-dir", filepath.Join(s.Dir, "data"))
	if err != nil {
		return err
	}
	_, err = waitfor.True(ctx, time.Minute, 5*time.Millisecond, func(ctx context.Context) error {
		nodes, _, err := s.api.Nodes(ctx, api.QueryOptions{})
		switch {
		case err != nil:
			return err
		case len(nodes) != 1 || nodes[0].Status != state.NodeStatusReady:
			return errors.New("the node is not ready")
		case testbed.OuterUID() == 0 && !nodes[0].Drivers["containerd"].Healthy:
			return errors.New(nodes[0].Drivers["containerd"].HealthDescription)
		}
		return nil
	})
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(s.Dir, "agent.log")) // empty when there is none
		err = fmt.Errorf("start %s: %w; its log ends with %s", s.Name, err, log[max(0, len(log)-2000):])
	}
	return err
}

// pid is the agent's process in this program's numbering.
func (s *solo) pid(drover string) (int, error) {
	for _, p := range testbed.Named(s.Processes(), filepath.Base(drover)) {
		if len(p.Args) > 1 && p.Args[1] == "agent" {
			return p.PID, nil
		}
	}
	return 0, fmt.Errorf("no agent runs on %s", s.Name)
}

// runOnce registers a job of one container and waits until the API says that it runs.
func (s *solo) runOnce(ctx context.Context, tar string) error {
	s.jobs++
	id := fmt.Sprintf("container-%d", s.jobs)
	job, diags := jobspecs.Parse(jobspecs.Source{Name: id, Data: fmt.Appendf(nil, `job %q {
  group "g" {
    network {
      mode = "host" # the pod network has its own benchmark
      port "http" {}
    }
    task "hello" {
      driver = "docker"
      config {
        image = "file://%s"
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}`, id, tar)}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return diags
	}
	if _, err := s.api.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := waitfor.True(ctx, time.Minute, 2*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := s.api.JobAllocations(ctx, id, api.QueryOptions{})
		if err == nil && (len(allocs) != 1 || allocs[0].ClientStatus != state.ClientRunning) {
			err = fmt.Errorf("the container of job %s does not run", id)
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = s.api.StopJob(ctx, id, true, api.WriteOptions{})
	return err
}
