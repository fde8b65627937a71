package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/speed"
)

// drill describes a fault, how to inject it and what results are acceptable.
type drill struct {
	name             string
	driver           string
	servers, clients int
	lane             int           // drills in one lane run in sequence; lanes run concurrently
	runTime          time.Duration // approximate duration of one run on two cores
	limit, limitP50  time.Duration // limits on the longest and the median measured time; 0 means none
	fixedLimit       bool          // limit is a security property, and does not grow on a slow host
	counts           []string      // the counters that apply in addition to lost and restarted
	minAcked         int           // minimum acknowledged operations per ten runs, or in total if once is set
	once             bool          // run the drill only once
	maxRuns          int           // limits the runs of a slow drill; 0 means no limit
	runFactor        int           // multiplies the runs of a drill with several kinds of faults
	config           string        // additional configuration of the agents
	memoryMB         int           // limits the memory of a single machine; 0 means no limit
	openCluster      bool          // use an open cluster instead of a secure one
	released         string        // commit of the release that the agents start with
	ownBinaries      bool          // each machine has its own copy of the binary
	registry         bool          // the agents trust rig.registry
	cases            int           // the number of runs of a drill whose runs all differ

	sites []testbed.SiteOptions

	prepare func(context.Context, *rig) error                       // called once, after the cluster is ready
	run     func(context.Context, *rig, int) (time.Duration, error) // injects the fault and returns the measured time
	finish  func(context.Context, *rig) error                       // called once, after the last run
}

// exclusiveLane runs after the other lanes, because its drills use up the machine's CPU or need it to be idle.
const exclusiveLane = -1

// Counters that apply to some drills only.
const (
	countMoved    = "moved"          // allocations that were rescheduled unnecessarily
	countOrphans  = "orphans"        // processes that belong to no running allocation
	countDoubled  = "doubled"        // allocations beyond the first of a slot
	countLogLines = "log_lines_lost" // numbered lines that are missing from a log
)

// drills returns all drills in the order in which they run.
func drills() []drill {
	return slices.Concat(writeDrills(), agentDrills(), crashDrills(), partitionDrills(), frozenDrills(), wipedDrills(),
		outageDrills(), upgradeDrills(), serviceDrills(), replaceDrills(), postgresDrills(), walDrills(),
		volumeUpgradeDrills(), clusterUpgradeDrills(), limitDrills(), overloadDrills(), siteDrills(),
		floatingIPDrills(), regionDrills(), registryDrills(), releaseUpgradeDrills())
}

// runs returns how many times the fault is injected.
func (d drill) runs(o options) int {
	switch {
	case d.cases > 0:
		return d.cases
	case d.once:
		return 1
	case d.released != "":
		return d.servers + d.clients
	case d.maxRuns > 0:
		return min(o.runs, d.maxRuns)
	}
	return o.runs * max(1, d.runFactor)
}

func (d drill) setupTime() time.Duration { return 15 * time.Second }

// tally accumulates the results of a drill's runs.
type tally struct {
	acked, lost, restarted int
	extra                  map[string]int
	seconds                []float64
	limit                  time.Duration // on the longest time, scaled to this host; 0 means none
}

// report is the JSON line that is printed for a drill. The optional counters are those in drill.counts.
type report struct {
	Fault     string  `json:"fault"`
	Driver    string  `json:"driver"`
	Runs      int     `json:"runs"`
	Acked     int     `json:"acked"`
	Lost      int     `json:"lost"`
	Restarted int     `json:"restarted"`
	P50       float64 `json:"seconds_p50"`
	Max       float64 `json:"seconds_max"`
	BoundP50  float64 `json:"bound_p50,omitempty"`
	Bound     float64 `json:"bound_seconds,omitempty"`
	Moved     *int    `json:"moved,omitempty"`
	Orphans   *int    `json:"orphans,omitempty"`
	Doubled   *int    `json:"doubled,omitempty"`
	LogLines  *int    `json:"log_lines_lost,omitempty"`
	Breach    string  `json:"breach,omitempty"`
}

// execute runs a drill on a new cluster and prints its report.
func (d drill) execute(ctx context.Context, o options) error {
	r, err := d.open(o)
	if err != nil {
		return err
	}
	want := d.runs(o)
	runs, err := d.repeat(ctx, r, want)
	violations := d.violations(r.tally, runs, want)
	if err != nil {
		violations = append(violations, err.Error())
	}
	d.print(r.tally, runs, violations)
	if len(violations) > 0 {
		err = errors.New(strings.Join(violations, "; "))
	}
	return errors.Join(err, r.close(err != nil && o.keepLogs))
}

func (d drill) open(o options) (*rig, error) {
	dir, err := os.MkdirTemp("", "drover-drill-")
	if err != nil {
		return nil, err
	}
	r := &rig{drill: d, binary: o.drover, hello: o.hello, dir: dir,
		tally: tally{extra: map[string]int{}, limit: d.limit}}
	opts := testbed.Options{Dir: dir, Drover: o.drover, Servers: d.servers, Clients: d.clients, Driver: d.driver,
		Open: d.openCluster, Config: d.config, OwnBinaries: d.ownBinaries, Sites: d.sites,
		WireGuardGo: d.released != "" && !d.openCluster}
	if d.released != "" && d.ownBinaries {
		opts.Drover = o.released[d.released]
	} else if d.released != "" {
		opts.Prepare = func(n *testbed.Node) error {
			n.Binary = o.released[d.released]
			return nil
		}
	}
	if d.registry {
		r.registry = &testbed.Registry{Dir: dir, User: "ci", Password: "drill-password"}
		opts.ConfigFor = r.registry.AgentConfig
	}
	if d.memoryMB > 0 {
		opts.Prepare = func(n *testbed.Node) (err error) {
			r.memory, err = n.LimitMemory(d.memoryMB << 20)
			return err
		}
	}
	if d.driver == testbed.DriverContainerd {
		if r.image, err = testbed.WriteImage(o.hello, dir, "hello"); err != nil {
			return nil, errors.Join(err, os.RemoveAll(dir))
		}
	}
	if r.bed, err = testbed.New(opts); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return r, nil
}

// repeat waits for the cluster and injects the fault want times. It stops at the first run that returns an error.
func (d drill) repeat(ctx context.Context, r *rig, want int) (runs int, err error) {
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, fmt.Errorf("wait for the cluster: %w", err)
	}
	r.progress("%d nodes are ready", len(r.bed.Nodes))
	if err := d.prepare(ctx, r); err != nil {
		return 0, fmt.Errorf("prepare: %w", err)
	}
	tap, err := d.tap(r)
	if err != nil {
		return 0, err
	}
	if tap != nil {
		defer func() { err = errors.Join(err, r.checkEncryption(tap)) }()
	}
	for i := range want {
		start := time.Now()
		took, err := d.run(ctx, r, i)
		if err != nil {
			return i, fmt.Errorf("run %d: %w", i+1, err)
		}
		r.tally.seconds = append(r.tally.seconds, took.Seconds())
		if took > d.limit && !d.fixedLimit && d.limit > 0 {
			// Most of a recovery is spent waiting for timers, so a slow host at most doubles the limit.
			r.tally.limit = max(r.tally.limit, min(speed.Scale(d.limit), 2*d.limit))
		}
		r.progress("run %d of %d: %.2f s (the run took %.0f s); %s", i+1, want, took.Seconds(),
			time.Since(start).Seconds(), r.tally.String())
	}
	if d.finish == nil {
		return want, nil
	}
	return want, d.finish(ctx, r)
}

// String formats the counters, omitting optional ones that are zero.
func (t tally) String() string {
	s := fmt.Sprintf("acked %d, lost %d, restarted %d", t.acked, t.lost, t.restarted)
	for _, name := range []string{countMoved, countOrphans, countDoubled, countLogLines} {
		if n := t.extra[name]; n != 0 {
			s += fmt.Sprintf(", %s %d", name, n)
		}
	}
	return s
}

func (t tally) p50() float64 {
	if len(t.seconds) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(t.seconds))
	return s[len(s)/2]
}

func (t tally) max() float64 {
	if len(t.seconds) == 0 {
		return 0
	}
	return slices.Max(t.seconds)
}

// violations returns a description of each requirement that the results do not meet.
func (d drill) violations(t tally, runs, want int) []string {
	var out []string
	zero := func(name string, n int) {
		if n != 0 {
			out = append(out, fmt.Sprintf("%s is %d, want 0", name, n))
		}
	}
	zero("lost", t.lost)
	zero("restarted", t.restarted)
	for _, name := range d.counts {
		zero(name, t.extra[name])
	}
	minimum := d.minAcked * want / 10
	if d.once {
		minimum = d.minAcked
	}
	if t.acked < minimum && runs == want {
		out = append(out, fmt.Sprintf("only %d writes were acknowledged, want %d", t.acked, minimum))
	}
	if t.limit > 0 && t.max() > t.limit.Seconds() {
		out = append(out, fmt.Sprintf("the slowest run took %.2f s, want ≤ %s", t.max(), t.limit))
	}
	if d.limitP50 > 0 && t.p50() > d.limitP50.Seconds() {
		out = append(out, fmt.Sprintf("the median is %.2f s, want ≤ %s", t.p50(), d.limitP50))
	}
	return out
}

func (d drill) print(t tally, runs int, violations []string) {
	l := report{
		Fault: d.name, Driver: d.driver, Runs: runs, Acked: t.acked, Lost: t.lost, Restarted: t.restarted,
		P50: round(t.p50()), Max: round(t.max()), BoundP50: d.limitP50.Seconds(), Bound: t.limit.Seconds(),
		Breach: strings.Join(violations, "; "),
	}
	for name, field := range map[string]**int{
		countMoved: &l.Moved, countOrphans: &l.Orphans, countDoubled: &l.Doubled, countLogLines: &l.LogLines,
	} {
		if slices.Contains(d.counts, name) {
			n := t.extra[name]
			*field = &n
		}
	}
	text, err := json.Marshal(l)
	if err != nil {
		panic(err) // a struct of numbers and strings always encodes
	}
	fmt.Println("DRILL " + string(text))
}

func round(s float64) float64 { return float64(int(s*1000+0.5)) / 1000 }
