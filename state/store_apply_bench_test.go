package state

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Sizes for the apply benchmark, as in make bench-c1m.
const (
	benchNodes = 5000
	benchPlan  = 1000 // allocations per plan, each on a different node, as the scheduler spreads them
)

// bulkLoad places a million allocations through encoded plans and reports.
type bulkLoad struct {
	b     *testing.B
	h     *testStore
	rng   *rand.Rand
	nodes []string
	fresh map[string][]string // node → allocations that have not been reported
	seqs  uint64
}

func newBulkLoad(b *testing.B) *bulkLoad {
	f := &bulkLoad{b: b, h: newTestStore(b), rng: rand.New(rand.NewPCG(1, 2)), fresh: map[string][]string{}}
	f.h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	for range benchNodes {
		n := testNode(idKey{f.rng.Uint64(), f.rng.Uint64()}.String())
		n.Name = fmt.Sprintf("node-%04d", len(f.nodes))
		n.HostIP = "10.0.0.1"
		n.Resources.CPU = 1 << 29
		n.Resources.MemoryMB = 1 << 29
		n.Resources.DiskMB = 1 << 29
		f.h.must(RegisterNode{Node: n})
		f.nodes = append(f.nodes, n.ID)
	}
	return f
}

// plan registers a job and returns the entry that places it on the even or on the odd nodes.
func (f *bulkLoad) plan(number int) []byte {
	j := f.h.job(testJob(fmt.Sprintf("job-%04d", number), benchPlan))
	index := make([]int, benchPlan)
	node := make([]int, benchPlan)
	ids := make([]string, benchPlan)
	for i, at := range f.rng.Perm(benchNodes / 2)[:benchPlan] {
		index[i] = i
		node[i] = i
		ids[i] = f.nodes[at*2+number%2]
	}
	cmd := f.h.planCommand(record(j, index, node), ids...)
	cmd.Time = int64(number) * int64(time.Millisecond)
	data, err := EncodeCompact(cmd)
	if err != nil {
		f.b.Fatal(err)
	}
	return data
}

// reports returns an entry in which the given number of nodes report their new allocations as running.
func (f *bulkLoad) reports(nodes int) (data []byte, copies int) {
	var reported []NodeReport
	for i := 0; i < len(f.nodes) && len(reported) < nodes; i++ {
		id := f.nodes[i]
		if len(f.fresh[id]) == 0 {
			continue
		}
		f.seqs++
		r := NodeReport{NodeID: id, Boot: 1, Seq: f.seqs}
		for _, alloc := range f.fresh[id] {
			at := int64(1_700_000_000_000_000_000) + int64(f.seqs)*1_000_003
			r.Allocs = append(r.Allocs, AllocReport{ID: alloc, Status: ClientRunning,
				Tasks: map[string]TaskState{"server": {
					State: TaskRunning, StartedAt: at, Events: []TaskEvent{{Type: "Received", Time: at - 5},
						{Type: "Started", Time: at, Message: "Task started by client"}},
				}}})
		}
		copies += len(r.Allocs)
		delete(f.fresh, id)
		reported = append(reported, r.Packed())
	}
	data, err := Encode(PackReports(reported, int64(f.h.index)))
	if err != nil {
		f.b.Fatal(err)
	}
	return data, copies
}

// apply applies an entry and returns the CPU time of the process, including garbage collection.
func (f *bulkLoad) apply(data []byte) (cpu time.Duration, result any) {
	before := cpuTime()
	f.h.index++
	result = f.h.store.Apply(f.h.index, testTerm, data)
	return cpuTime() - before, result
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// recordPlaced records a plan's allocations for later reports.
func (f *bulkLoad) recordPlaced(data []byte) {
	cmd, err := Decode(data)
	if err != nil {
		f.b.Fatal(err)
	}
	for i := range benchPlan {
		a := f.h.snap().Alloc(AllocID(cmd.(ApplyPlan).Seed, i))
		f.fresh[a.NodeID] = append(f.fresh[a.NodeID], a.ID)
	}
}

// tally sums the cost of entries.
type tally struct {
	allocs, logged int
	cpu            time.Duration
	mallocs, bytes uint64
}

func (t *tally) add(copies int, apply func() time.Duration) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	t.cpu += apply()
	runtime.ReadMemStats(&after)
	t.allocs = t.allocs + copies
	t.mallocs = t.mallocs + after.Mallocs - before.Mallocs
	t.bytes = t.bytes +
		after.TotalAlloc - before.TotalAlloc
}

func (t *tally) report(b *testing.B, name string) {
	n := float64(t.allocs)
	b.ReportMetric(float64(t.cpu.Nanoseconds())/n/1000, name+"-cpu-µs/copy")
	b.ReportMetric(float64(t.mallocs)/n, name+"-mallocs/copy")
	b.ReportMetric(float64(t.bytes)/n, name+"-B/copy")
	b.ReportMetric(float64(t.logged)/n, name+"-log-B/copy")
}

// BenchmarkBulkLoad places allocations in plans of 1,000, each job on half of the nodes. After every eight plans, the
// nodes report them as running, fifty nodes per entry. The metrics cover the last eighth: the cost of plans and
// reports, including decoding and garbage collection, and the heap size per row.
func BenchmarkBulkLoad(b *testing.B) {
	benchSizes(b, func(b *testing.B, copies int) {
		for b.Loop() {
			f := newBulkLoad(b)
			heap := heapInUse()
			var plans, reports tally
			const round = 8 // plans
			for number := 0; number < copies/benchPlan; number++ {
				last := number >= copies/benchPlan*7/8
				data := f.plan(number)
				place := func() time.Duration {
					cpu, result := f.apply(data)
					if got, ok := result.(PlanResult); !ok || got.Placed != benchPlan {
						b.Fatalf("%+v", result)
					}
					return cpu
				}
				if last {
					plans.add(benchPlan, place)
					plans.logged += len(data)
				} else {
					place()
				}
				f.recordPlaced(data)
				for number%round == round-1 && len(f.fresh) > 0 {
					f.applyReports(50, last, &reports)
				}
			}
			b.ReportMetric((float64(heapInUse())-float64(heap))/float64(f.h.snap().AllocCount()), "heap-B/row")
			plans.report(b, "plan")
			reports.report(b, "report")
			runtime.KeepAlive(f)
		}
	})
}

// applyReports applies one entry of reports.
func (f *bulkLoad) applyReports(nodes int, counts bool, t *tally) {
	data, copies := f.reports(nodes)
	run := func() time.Duration {
		cpu, result := f.apply(data)
		if got, ok := result.(ReportResult); !ok || got.Applied != copies {
			f.b.Fatalf("%+v, want %d", result, copies)
		}
		return cpu
	}
	if counts {
		t.add(copies, run)
		t.logged += len(data)
	} else {
		run()
	}
}

func heapInUse() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
