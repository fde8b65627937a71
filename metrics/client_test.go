package metrics

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/procfs"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// testNode returns a node with n tasks that started ten seconds ago and have used half a core.
func testNode(n int) Node {
	node := Node{Node: &state.Node{ID: "n1", Datacenter: "dc1", NodePool: "default",
		Resources: state.NodeResources{CPU: 4000, MHzPerCore: 2000, MemoryMB: 1024}},
		Polled: true, Ineligible: true, Samples: map[runtime.TaskID]runtime.Sample{}}
	job := &state.Job{ID: "etl/dispatch-17-ab", Name: "etl/dispatch-17-ab", ParentID: "etl"}
	for i := range n {
		a := &state.Alloc{ID: fmt.Sprint("a", i), AllocGroup: &state.AllocGroup{Namespace: "shop", JobID: job.ID,
			TaskGroup: "g", Resources: state.AllocResources{CPU: 500, MemoryMB: 64}}}
		node.Tasks = append(node.Tasks, runtime.TaskStatus{Alloc: a, Job: job,
			Task:  &state.Task{Name: "t", Resources: state.Resources{CPU: 500, MemoryMB: 64}},
			State: state.TaskState{State: state.TaskRunning, StartedAt: time.Now().Add(-10 * time.Second).UnixNano()}})
		node.Samples[runtime.TaskID{AllocID: a.ID, Task: "t"}] = runtime.Sample{Usage: runtime.Usage{CPUNanos: 5e9,
			SystemNanos: 1e9, ThrottledNanos: 2e9, MemoryBytes: 1000}}
	}
	return node
}

func scrapeText(t testing.TB, r *Registry) string {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&b, f); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

func TestClientUnitsAndLabels(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r, node := New("test"), testNode(1)
		r.AddNomadNames()
		r.nomadHost = "h"
		r.Client(t.TempDir(), func() Node { return node })
		const own = `{alloc_id="a0",job_id="etl/dispatch-17-ab",namespace="shop",task="t",task_group="g"} `
		const task = `{alloc_id="a0",dispatch_id="17-ab",host="h",job="etl/dispatch-17-ab",namespace="shop",` +
			`parent_id="etl",task="t",task_group="g"} `
		const host = `{datacenter="dc1",host="h",node_class="none",node_id="n1",node_pool="default",` +
			`node_scheduling_eligibility="ineligible",node_status="ready"} `
		text := scrapeText(t, r)
		for _, want := range []string{
			"drover_task_cpu_seconds_total" + own + "5", "drover_task_cpu_throttled_seconds_total" + own + "2",
			"drover_task_cpu_allocated_cores" + own + "0.25", "drover_task_memory_used_bytes" + own + "1000",
			"nomad_client_allocs_cpu_total_percent" + task + "50", "nomad_client_allocs_cpu_user" + task + "40",
			"nomad_client_allocs_cpu_system" + task + "10", "nomad_client_allocs_cpu_total_ticks" + task + "1000",
			"nomad_client_allocs_cpu_throttled_time" + task + "2e+09",
			"nomad_client_allocs_memory_allocated" + task + "6.7108864e+07",
			"nomad_client_allocated_memory" + host + "64", "nomad_client_unallocated_cpu" + host + "3500",
			"nomad_client_allocations_running" + host + "1",
		} {
			if !strings.Contains(text, "\n"+want+"\n") {
				t.Errorf("missing: %s", want)
			}
		}
		if strings.Contains(text, "drover_task_memory_limit_bytes") {
			t.Error("a task without a memory limit has a series for it")
		}
	})
}

func TestNomadNamesAreOptional(t *testing.T) {
	r := New("test")
	r.Client(t.TempDir(), func() Node { return testNode(1) })
	if text := scrapeText(t, r); strings.Contains(text, "nomad_") || !strings.Contains(text, "drover_task_running") {
		t.Error(text)
	}
}

func TestCPUMeter(t *testing.T) {
	var m cpuMeter[string]
	for i, step := range []struct {
		run                  int64
		elapsed, total, want float64
	}{
		{1, 10, 5, 0.5},     // since the start
		{1, 10.1, 5.1, 0.5}, // too soon for a new rate
		{1, 12, 9, 2},
		{2, 20, 20, 1}, // restarted, and already beyond the earlier total
	} {
		rates := m.rates(map[string]cpuReading{"t": {cpuTimes{total: step.total}, step.run, step.elapsed}})
		if got := rates["t"].total; math.Abs(got-step.want) > 1e-9 {
			t.Errorf("step %d: %v cores, want %v", i, got, step.want)
		}
	}
	m.rates(nil)
	if len(m.last) != 0 {
		t.Errorf("the meter remembers %v", m.last)
	}
}

func TestHostSeries(t *testing.T) {
	proc := t.TempDir()
	for name, text := range map[string]string{
		"stat":    "cpu  100 0 200 600 100 0 0 0 0 0\ncpu0 100 0 200 600 100 0 0 0 0 0\n",
		"meminfo": "MemTotal: 1000 kB\nMemAvailable: 250 kB\n",
	} {
		if err := os.WriteFile(filepath.Join(proc, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	h, got := readHost(proc, filepath.Join(proc, "missing")), map[string]float64{}
	for _, s := range hostSeries() {
		if v := s.value(h); !math.IsNaN(v) {
			got[strings.TrimPrefix(s.name, "drover_host_")] = v
		}
	}
	want := map[string]float64{"cpu_cores": 1, "cpu_seconds_total": 3, "memory_size_bytes": 1000 << 10,
		"memory_available_bytes": 250 << 10}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if r := coreReadings(h)[0]; r.cpuTimes != (cpuTimes{3, 1, 2, 7}) || r.elapsed != 10 {
		t.Errorf("core 0: %+v", r)
	}
}

func TestReadDisks(t *testing.T) {
	dir := t.TempDir()
	disks := readDisks([]*procfs.MountInfo{
		{Source: "/dev/sda1", MountPoint: "/"}, {Source: "/dev/sda1", MountPoint: dir},
		{Source: "tmpfs", MountPoint: "/"}, {Source: "/dev/sdb", MountPoint: dir},
	}, filepath.Dir(dir))
	if len(disks) != 1 || disks[0].device != "/dev/sda1" {
		t.Errorf("got %+v, want only /dev/sda1", disks)
	}
}

// BenchmarkScrape measures a scrape of 1,000 tasks, without reading their cgroups.
func BenchmarkScrape(b *testing.B) {
	for _, nomad := range []bool{false, true} {
		b.Run(fmt.Sprint("nomad=", nomad), func(b *testing.B) {
			r, node := New("test"), testNode(1000)
			if nomad {
				r.AddNomadNames()
			}
			r.Client(b.TempDir(), func() Node { return node })
			b.ReportAllocs()
			for b.Loop() {
				scrapeText(b, r)
			}
		})
	}
}
