package agenttest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
)

var (
	yearFirst = flag.Uint64("year.seed", 1, "first seed of TestSimulatedYear")
	yearSeeds = flag.Uint64("year.seeds", 1, "number of seeds of TestSimulatedYear")
)

const week = 7 * day

// TestSimulatedYear runs three servers and a worker for a year, and skips the time in which they are idle. See
// e2e/soak/README.md.
func TestSimulatedYear(t *testing.T) {
	tier.Slow(t, "it simulates a year")
	t.Parallel()
	for i := range *yearSeeds {
		seed := *yearFirst + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			ca := newYearCA(t)
			simtime.Test(t, func(t *testing.T) {
				y := &simulatedYear{t: t, ca: ca, rand: rand.New(rand.NewPCG(seed, 0))}
				time.Sleep(time.Until(time.Date(2027, 1, 1+y.rand.IntN(365), 9, 0, 0, 0, time.UTC)))
				ca.date.Store(y.now().Unix())

				y.c = newSecureCluster(t, func(first *Node) {
					first.c.acme, first.c.git = ca.settings, y.stack.git.tools
				})
				defer y.c.Close()
				y.c.joinAll()
				y.run()
			})
		})
	}
}

// simulatedYear is a cluster, the true date, and what the cluster's users expect of it.
type simulatedYear struct {
	t    *testing.T
	c    *secureCluster
	ca   *yearCA
	rand *rand.Rand

	began   time.Time
	skipped atomic.Int64 // nanoseconds by which the true date is ahead of virtual time
	misled  atomic.Int64 // nanoseconds by which the clocks of all servers are wrong

	runs      *runLedger
	stack     yearStack
	version   int               // of the job web
	drained   *Node             // may be nil
	outvoted  *Node             // the only server with a wrong clock; may be nil
	useToken  func(*Node) error // sends a request with a token that outlasts the year
	reported  map[string]int    // the failures that health has shown; see runLedger.failures
	caExcuses time.Time         // until when an outage of the CA explains a missing certificate
	sizes     []map[string]int64
}

func (y *simulatedYear) run() {
	y.began = y.now()
	y.createObjects()
	y.followStack()

	for _, event := range y.plan() {
		y.deploy()
		y.pushChanges()
		y.pass(day + time.Duration(y.rand.Int64N(int64(day))))
		y.awaitChanges()
		y.runs.setBroken("backup", y.rand.IntN(3) == 0)
		y.runs.setBroken("cleanup", y.rand.IntN(3) == 0)

		event()
		y.pass(day)
		y.pass(week - y.now().Sub(y.began)%week)
		y.must(nil, y.checkKept())
		y.checkDeployedOnce()
		y.measure()
	}

	y.checkGrowth()
	y.checkAllDeployed()
	y.startStoppedJobs()
	y.logf("%d runs and %d certificates, in %s of virtual time", y.runs.count(), y.ca.serials.Load(),
		(time.Since(y.began) - powerOutage).Round(time.Second))
}

// now returns the true date.
func (y *simulatedYear) now() time.Time { return time.Now().Add(time.Duration(y.skipped.Load())).UTC() }

// shown returns the date on most of the servers' clocks.
func (y *simulatedYear) shown() time.Time { return y.now().Add(time.Duration(y.misled.Load())) }

// pass lets at least d pass. It stops to check the invariants whenever a periodic job is due, and at the end.
func (y *simulatedYear) pass(d time.Duration) {
	const lead = 100 * time.Millisecond // the scheduler's own timer must start the run

	for end := y.now().Add(d); y.now().Before(end); {
		y.skip(min(end.Sub(y.now()), y.runs.nextSlot(y.shown()).Sub(y.shown())) - lead)
		time.Sleep(3 * lead)
		y.settle()
	}
}

// passImminentSlot makes sure that no job is due in the next minutes. A run that loses power may rightly start again.
func (y *simulatedYear) passImminentSlot() {
	if wait := y.runs.nextSlot(y.shown()).Sub(y.shown()); wait < 15*time.Minute {
		y.pass(wait)
	}
}

// skip advances the true date, every wall clock and cluster time. Timers, such as those of heartbeats, do not notice.
func (y *simulatedYear) skip(d time.Duration) {
	if d <= 0 {
		return
	}

	synctest.Wait() // no agent may see only some of the clocks advanced
	y.skipped.Add(int64(d))
	y.ca.date.Store(y.now().Unix())
	for _, n := range y.c.Nodes {
		n.Skew.Add(int64(d))
	}
	skipTime := *y.leader().skipTime.Load()
	y.must(nil, skipTime(y.t.Context(), d))
}

func (y *simulatedYear) leader() *Node {
	n := y.c.Leader()
	if n == nil {
		y.must(nil, api.ErrNotLeader)
	}
	return n
}

func (y *simulatedYear) logf(format string, args ...any) {
	y.t.Helper()
	y.t.Logf("%s: %s", y.now().Format(time.DateTime), fmt.Sprintf(format, args...))
}

// must takes the results of a call, and ends the test if it has failed.
func (y *simulatedYear) must(_ any, err error) {
	y.t.Helper()
	if err != nil {
		y.t.Fatalf("%s: %v", y.now().Format(time.DateTime), err)
	}
}
