package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const timeLayout = "15:04:05.000"

// Options configure a run.
type Options struct {
	Seed            uint64
	Rounds          int
	ConvergeTimeout time.Duration     // how long the cluster may take to converge after the faults are healed
	LongFaults      bool              // some faults last minutes; for virtual time
	Progress        func(line string) // receives each line of the history; may be nil
	PartialFaults   []PartialFault    // one follows each round, and the rest follow the last
	RestrictedTeam  bool              // runRestrictedTeam precedes the rounds; requires a Kernel
	Webhook         *Webhook          // receives the cluster's alerts; may be nil
	Logs            *LogReceiver      // required by Run
	Sites           Sites             // nil in a cluster without sites
	Peer            *api.Client       // manages a second cluster, named PeerRegion, that no fault affects; may be nil
}

// model is the state of a run. Operations own the expectations, and faults own the nodes.
type model struct {
	Options
	cluster   Cluster
	kernel    Kernel // nil in virtual time
	startTime time.Time

	jobs        []*job
	variables   map[string]map[string]string // by namespace and path
	volumeNodes []*node                      // the volume's node at the start of the round, and each destination since
	volumeLeft  bool                         // one of them was drained in this round, so it may be on any node
	draining    *node
	relay       *node // see killRelay
	logins      []*login
	identities  map[string]string // tokens that have worked, by allocation ID
	printed     map[string]string // see printDuringOutage; by process ID
	sleeper     sleeper
	ledger      ledger
	journal     journal
	autoscaled  *job
	trials      [generatedJobs]*trial
	load        load
	backups     backups
	region      region
	stops       stopCounts
	counter     int
	baseline    map[string]int         // see usageWithinLimit
	orphaned    map[Resource]time.Time // when nothingLeaked first found each resource without its allocation

	counts struct{ partialFaults, reportedFaults, quietRounds int } // for the summary

	round      int // 0 while the jobs are first started
	roundStart time.Time
	faulty     bool            // the round has faults
	breaksJob  bool            // an operation of the round keeps a job from working
	sentBurst  bool            // the servers may report that they have rejected requests
	roundCtx   context.Context // context for background commands; canceled when the round ends
	background sync.WaitGroup  // see command
	commands   atomic.Int32    // number of running background commands
	restarted  sync.Map        // IDs of the processes that `job restart` claims to have replaced

	mu       sync.Mutex
	nodes    []*node
	lastNode int     // see nextNode
	records  []entry // records that db has acknowledged
	history  []string
}

func newModel(c Cluster, o Options) *model {
	m := &model{Options: o, cluster: c, startTime: time.Now(), roundStart: time.Now(), jobs: jobs(),
		autoscaled: autoscaledJob(),
		variables:  map[string]map[string]string{}, baseline: map[string]int{}, orphaned: map[Resource]time.Time{}}
	m.kernel, _ = c.(Kernel)
	for i, name := range c.Nodes() {
		m.nodes = append(m.nodes, &node{index: i, name: name, cuts: map[int]int{}})
	}
	return m
}

// Run tests a new cluster of at least three ready nodes. Its error includes the seed, the history and the allocations.
func Run(ctx context.Context, c Cluster, o Options) error {
	m := newModel(c, o)
	if err := m.runAll(ctx); err != nil {
		return fmt.Errorf("history:\n%s\n\nallocations:\n%s\nseed %d failed in round %d: %w",
			strings.Join(m.history, "\n"), m.dump(ctx, api.AllNamespaces), o.Seed, m.round, err)
	}
	return nil
}

func (m *model) runAll(ctx context.Context) error {
	if err := m.setUp(ctx); err != nil {
		return err
	}
	if err := m.enableBackups(ctx); err != nil {
		return err
	}

	if m.RestrictedTeam {
		if err := m.runRestrictedTeam(ctx); err != nil {
			return fmt.Errorf("I44: %w", err)
		}
	}

	planner := newPlanner(m.Options)
	for i := range max(m.Rounds, len(m.PartialFaults)) {
		m.round = i + 1
		if i < m.Rounds {
			if err := m.runRound(ctx, planner.next()); err != nil {
				return err
			}
		}
		if i < len(m.PartialFaults) {
			if err := m.runPartialFault(ctx, m.PartialFaults[i]); err != nil {
				return err
			}
		}
	}
	return m.finish(ctx)
}

// finish checks the invariants of the end of a run, and logs the summary.
func (m *model) finish(ctx context.Context) error {
	if err := m.busyDatabaseRestores(ctx); err != nil {
		return fmt.Errorf("I46: %w", err)
	}
	backup, err := m.finishBackups(ctx)
	if err != nil {
		return fmt.Errorf("I40: %w", err)
	}
	if err := m.alertsAreResolved(ctx); err != nil {
		return err
	}

	m.log("SUMMARY %d of %d partial faults failed requests or writes for %s, and health named their nodes",
		m.counts.reportedFaults, m.counts.partialFaults, reportWithin)
	m.log("SUMMARY %d working allocations were stopped while others were ready, and %d for a successor that was placed",
		m.stops.covered.Load(), m.stops.first.Load())
	if m.Webhook != nil {
		fired, _ := m.Webhook.alerts()
		m.log("SUMMARY %d alerts fired, and none is open; %d rounds without faults or broken jobs raised none",
			len(fired), m.counts.quietRounds)
	}

	if backup == nil {
		return nil
	}
	if err := m.backupRestores(ctx, backup); err != nil {
		return fmt.Errorf("I41: restore backup %s: %w", backup.ID, err)
	}
	return nil
}

// log adds a line to the history.
func (m *model) log(format string, args ...any) {
	line := fmt.Sprintf("%s  %s", time.Now().UTC().Format(timeLayout), fmt.Sprintf(format, args...))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history = append(m.history, line)
	if m.Progress != nil {
		m.Progress(line)
	}
}

// nextID returns a new unique number for a release, tag or value.
func (m *model) nextID() int {
	m.counter++
	return m.counter
}

// command runs a command in the background, as a user would in another terminal. The round waits for it to finish.
func (m *model) command(f func(context.Context)) {
	m.commands.Add(1)
	m.background.Go(func() {
		defer m.commands.Add(-1)
		f(m.roundCtx)
	})
}

// setUp creates the namespaces, the secrets, the volume and the jobs.
func (m *model) setUp(parent context.Context) error {
	ctx, cancel := context.WithTimeout(parent, m.ConvergeTimeout)
	defer cancel()
	if err := m.createVolumeAndNamespace(ctx); err != nil {
		return err
	}
	if err := m.setUpRegion(ctx); err != nil {
		return err
	}
	for _, namespace := range namespaces() {
		m.variables[namespace] = map[string]string{}
		if err := m.putVariable(ctx, namespace, secretPath); err != nil {
			return err
		}
	}
	for _, j := range m.jobs {
		j.namespace = cmp.Or(j.namespace, api.DefaultNamespace)
		j.budget.reset(0)
		if isService(j) {
			j.count = j.counts[0]
		}
		if err := m.submit(ctx, j, spec{}); err != nil {
			return fmt.Errorf("run job %s: %w", j.id, err)
		}
	}
	if err := m.submit(ctx, m.autoscaled, spec{}); err != nil {
		return fmt.Errorf("run job %s: %w", m.autoscaled.id, err)
	}
	if err := m.submitJournal(ctx); err != nil {
		return err
	}
	if err := m.submitSleeper(ctx); err != nil {
		return err
	}
	if err := m.editGeneratedJobs(ctx); err != nil {
		return err
	}
	return m.converge(parent)
}

func (m *model) createVolumeAndNamespace(ctx context.Context) error {
	m.volumeNodes = []*node{m.nodes[m.Seed%uint64(len(m.nodes))]}
	// The cluster rejects these writes until it has raised its feature level.
	return m.eventually(ctx, func() error {
		return m.try(ctx, func(ctx context.Context, c *api.Client) error {
			for _, n := range m.nodes {
				found, err := c.FindNode(ctx, n.name, api.QueryOptions{})
				if err != nil {
					return err
				}
				n.id = found.ID
			}
			if err := errors.Join(limitSecondNamespace(ctx, c), createEntryPoints(ctx, c), grantFlags(ctx, c),
				putMiddlewares(ctx, c, 1, api.WriteOptions{}), m.forwardLogs(ctx, c)); err != nil {
				return err
			}

			// It starts as a directory, which the first replacement or drain of db converts.
			create := api.VolumeCreateRequest{Name: volumeName, NodeID: m.volumeNodes[0].id,
				Type: api.VolumeTypeCreated}
			return errOf(c.CreateVolume(ctx, create, api.WriteOptions{RequestID: "create-volume"}))
		})
	})
}

// grantFlags lets the templates of the job cart read the flags of the default namespace.
func grantFlags(ctx context.Context, c *api.Client) error {
	return errOf(c.PutACLPolicy(ctx, &state.ACLPolicy{
		Name: "flags", Semantics: state.SemanticsNomad,
		JobACL: &state.JobACL{Namespace: secondNamespace, JobID: "cart"},
		Rules:  `namespace "default" { variables { path "flags/*" { capabilities = ["read"] } } }`,
	}, api.WriteOptions{}))
}

// beginRound resets what the last round or partial fault has allowed.
func (m *model) beginRound(faulty bool) {
	m.roundStart, m.faulty, m.breaksJob = time.Now(), faulty, false
	m.backups.disturbed = faulty
	for _, n := range m.nodes {
		n.disrupted = false
	}
	for _, j := range m.jobs {
		j.budget.reset(j.count)
		if j.stopped {
			j.budget.lower(0)
		}
	}
}

// runAndConverge runs a plan under the monitors, and waits for the cluster to converge.
func (m *model) runAndConverge(ctx context.Context, p plan) error {
	m.log("ROUND %d", m.round)
	m.beginRound(len(p.faults) > 0)
	m.printDuringOutage(ctx)
	return m.withMonitors(ctx, func(ctx context.Context) error {
		defer m.load.hold(0)
		m.load.vary(p.load, !m.faulty)
		if err := m.runPlan(ctx, p); err != nil {
			return err
		}
		first, second := m.steadyRates()
		m.load.hold(first)
		if err := m.converge(ctx); err != nil {
			return err
		}
		return m.stepLoad(ctx, second)
	})
}

// runRound runs a plan, including the steps that follow its convergence.
func (m *model) runRound(ctx context.Context, p plan) (err error) {
	if len(p.faults) > 0 {
		err = m.runAndConverge(ctx, p)
	} else {
		err = m.withoutAlerts(ctx, func() error { return m.runAndConverge(ctx, p) })
	}
	if err != nil {
		return err
	}

	if p.outage != nil {
		if err := m.detectOutage(ctx, p.outage); err != nil {
			return err
		}
	}
	if p.replace != nil {
		if err := m.replaceMachine(ctx, p.replace); err != nil {
			return err
		}
	}
	return m.upgradeAgents(ctx)
}

// withMonitors calls f while the monitors run, and returns the first error from f or a monitor.
func (m *model) withMonitors(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	m.roundCtx = ctx
	for _, check := range monitors() {
		g.Go(func() error {
			for pause.For(ctx, monitorInterval) == nil {
				if err := check(ctx, m); err != nil {
					m.log("VIOLATION %v", err)
					return err
				}
			}
			return nil
		})
	}
	g.Go(func() error {
		err := f(ctx)
		if err == nil {
			cancel()
		}
		return err
	})
	err := g.Wait()
	m.background.Wait()
	return err
}

// runPlan runs the operations and the faults of a plan concurrently. It returns when all faults are healed.
func (m *model) runPlan(ctx context.Context, p plan) error {
	if err := m.startBackup(ctx, p.faults); err != nil {
		return err
	}

	m.sleeper.begin(m.Seed, m.round)
	defer m.sleeper.end()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.injectFaults(ctx, p.faults) })
	g.Go(func() error {
		if err := m.runOperations(ctx, p); err != nil {
			return fmt.Errorf("an operation failed: %w", err)
		}
		return nil
	})
	return g.Wait()
}

// runOperations starts the jobs that the previous round left stopped, edits the generated jobs, and runs the
// operations.
func (m *model) runOperations(ctx context.Context, p plan) error {
	ctx, cancel := context.WithTimeout(ctx, longFaultLength+m.ConvergeTimeout)
	defer cancel()
	for _, j := range m.jobs {
		if !j.stopped {
			continue
		}
		if err := m.start(ctx, j); err != nil {
			return err
		}
	}
	if err := m.editGeneratedJobs(ctx); err != nil {
		return err
	}
	for _, op := range p.operations {
		if err := pause.For(ctx, op.after); err != nil {
			return err
		}
		if err := op.run(ctx, m, op.rand); err != nil {
			return err
		}
	}
	return nil
}

// injectFaults injects and heals faults when they are due.
func (m *model) injectFaults(ctx context.Context, planned []plannedFault) error {
	type event struct {
		at time.Duration
		do func() error
	}
	var events []event
	for _, f := range planned {
		var heal func() error
		events = append(events, event{f.from, func() (err error) {
			heal, err = f.inject(ctx, m, m.victim(ctx, f.rand), f.rand)
			return err
		}}, event{f.to, func() error {
			if heal == nil {
				return nil
			}
			return heal()
		}})
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	for _, e := range events {
		if err := pause.For(ctx, time.Until(m.roundStart.Add(e.at))); err != nil {
			return err
		}
		if err := e.do(); err != nil {
			return fmt.Errorf("inject or heal a fault: %w", err)
		}
	}
	return nil
}
