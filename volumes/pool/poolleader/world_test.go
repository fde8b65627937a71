package poolleader_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolleader"
)

// world is a real state machine, scheduler and tracker with a manual clock. Its nodes are models that can be stopped
// between any two steps.
type world struct {
	t                rapid.TB
	store            *state.Store
	index, term, seq uint64
	now              int64
	cursor           sched.Cursor
	tracker          *poolleader.Tracker
	nodes            map[string]*node
	acked            map[string][]int64 // times of the writes that must survive, by volume ID
	failovers        map[string]int64   // time of the last failover that acked reflects, by volume ID
}

type node struct {
	name        string
	dead        bool
	diskFailed  bool
	cut         bool // it reaches the servers, but no primary
	assignments []api.PoolAssignment
	images      map[string]*image // by volume ID
	statuses    map[string]state.PoolStatus
	running     map[string]*state.Alloc
}

// image is what a node has of a volume.
type image struct {
	key        string
	generation uint64
	live       bool
	demoted    bool     // it lost a failover or missed a transfer of its unit, and has had no transfer since
	broken     bool     // its file system cannot be repaired
	unit       []string // IDs of the volumes that were last written with it
	writes     []int64
	snapshot   string
	asOf       int64
	lost       map[string][]int64
}

func newWorld(t rapid.TB, names ...string) *world { return newWorldAt(t, state.MaxLevel, names...) }

func newWorldAt(t rapid.TB, level int, names ...string) *world {
	w := &world{t: t, store: state.NewStore(), now: int64(1000 * time.Hour), nodes: map[string]*node{}, term: 1,
		acked: map[string][]int64{}, failovers: map[string]int64{}}
	w.must(state.InitCluster{ClusterID: "test", Time: w.now})
	w.elect()
	w.must(state.RaiseLevel{Term: w.term, Level: level, Time: w.now})
	for _, name := range names {
		w.join(name)
	}
	return w
}

func (w *world) snap() *state.Snapshot { return w.store.Snapshot() }

// elect starts a term, in which the leader has forgotten everything that is not in the state.
func (w *world) elect() {
	w.term++
	w.must(state.Lead{NodeID: "leader", Time: w.now})
	w.tracker, w.cursor = poolleader.NewTracker(), sched.Cursor{}
}

func (w *world) try(cmd state.Command) any {
	data, err := state.Encode(cmd)
	if err != nil {
		return err
	}
	w.index++
	return w.store.Apply(w.index, w.term, data)
}

func (w *world) must(cmds ...state.Command) {
	w.t.Helper()
	for _, cmd := range cmds {
		switch r := w.try(cmd).(type) {
		case error:
			w.t.Fatalf("%T: %v", cmd, r)
		case state.ChangePoolVolumesResult:
			if r.Rejected != "" {
				w.t.Fatalf("a decision about an unchanged state was rejected: %+v: %s", cmd, r.Rejected)
			}
		case state.PlanResult:
			if len(r.Dropped) > 0 {
				w.t.Fatalf("a plan for an unchanged state was rejected: %+v", r.Dropped)
			}
		}
	}
}

// refused fails the test unless a command is rejected with an error that contains text.
func (w *world) refused(cmd state.Command, text string) {
	w.t.Helper()
	if err, _ := w.try(cmd).(error); err == nil || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("%T: got error %v, want one with %q", cmd, err, text)
	}
}

// join registers a node with a pool of 1,000 MiB, or brings a dead one back.
func (w *world) join(name string, change ...func(*state.Node)) {
	n := &state.Node{
		ID: name, Name: name, Datacenter: "dc1", NodePool: "default", PeerAddr: name, HostIP: "10.0.0.1",
		Attributes: map[string]string{}, Drivers: map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{CPU: 4000, MemoryMB: 4096, DiskMB: 10000, PoolMB: 1000},
		Level:     state.MaxLevel, Boot: 1,
	}
	for _, f := range change {
		f(n)
	}
	w.must(state.RegisterNode{Node: n, Time: w.now})
	if w.nodes[name] == nil {
		w.nodes[name] = &node{name: name, images: map[string]*image{}, statuses: map[string]state.PoolStatus{},
			running: map[string]*state.Alloc{}}
	}
	w.nodes[name].dead = false
}

// crash stops a node without the cluster noticing.
func (w *world) crash(name string) {
	n := w.nodes[name]
	n.dead, n.assignments = true, nil
	clear(n.running)
	clear(n.statuses)
}

// kill crashes a node, marks it down and fences its singletons.
func (w *world) kill(name string) {
	w.crash(name)
	w.markDown(name)
	w.fence(name)
}

func (w *world) markDown(name string) {
	w.must(state.SetNodeStatus{Term: w.term, Time: w.now,
		Changes: []state.NodeStatusChange{{NodeID: name, Boot: 1, Status: state.NodeStatusDown}}})
}

func (w *world) fence(name string) {
	for _, a := range slices.Collect(w.snap().AllocsByNode(name)) {
		w.must(state.FenceAllocs{Term: w.term, AllocIDs: []string{a.ID}, Time: w.now})
	}
}

// parse returns a job with one group. Its task mounts every volume block in body.
func (w *world) parse(id, body string) (*state.Job, jobspecs.Diagnostics) {
	var mounts string
	for _, block := range strings.Split(body, `volume "`)[1:] {
		name, _, _ := strings.Cut(block, `"`)
		mounts += fmt.Sprintf("volume_mount {\nvolume = %q\ndestination = \"/%[1]s\"\n}\n", name)
	}
	text := fmt.Sprintf("job %q {\ngroup \"g\" {\n%s\ntask \"main\" {\ndriver = \"fake\"\nresources { memory = 1000 "+
		"}\n%s}\n}\n}\n",
		id, strings.ReplaceAll(body, ";", "\n"), mounts)
	return jobspecs.Parse(jobspecs.Source{Name: id + ".hcl", Data: []byte(text)}, jobspecs.Inputs{})
}

func (w *world) job(id, body string) *state.Job {
	w.t.Helper()
	j, diags := w.parse(id, body)
	if j == nil {
		w.t.Fatalf("parse job %s: %v", id, diags)
	}
	return j
}

func (w *world) run(id, body string) {
	w.t.Helper()
	w.must(state.RegisterJob{Job: w.job(id, body), Time: w.now})
	w.settle()
}

func (w *world) drain(name string) {
	w.must(state.SetDrain{NodeID: name, Drain: &state.Drain{}, Time: w.now})
}

func (w *world) move(key, to string) state.Command {
	return state.MoveVolume{Name: key, To: state.VolumeDir{NodeID: to}, Time: w.now}
}

// schedule runs the leader's steps once.
func (w *world) schedule() {
	w.must(w.tracker.Pending(w.snap(), w.now, true)...)
	cmds, _ := sched.Volumes(w.snap(), w.now)
	w.must(cmds...)
	w.check()
	cmds, w.cursor, _ = sched.Reconcile(w.snap(), w.cursor, w.now)
	w.must(cmds...)
	w.must(w.cursor.EndDrains(w.snap(), w.now)...)
}

func (w *world) flush() { w.must(w.tracker.Pending(w.snap(), w.now, false)...) }

func (w *world) sortedNodes() (nodes []*node) {
	for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
		nodes = append(nodes, w.nodes[name])
	}
	return nodes
}

// round lets the leader and every live node take one step.
func (w *world) round() {
	w.now += int64(time.Millisecond)
	w.schedule()
	w.takeSnapshots()
	for _, n := range w.sortedNodes() {
		if !n.dead {
			w.receive(n)
			w.act(n)
			w.report(n)
			w.runTasks(n)
		}
	}
	w.flush()
	w.check()
}

// settle runs rounds until nothing changes.
func (w *world) settle() {
	w.t.Helper()
	for i, quiet := 0, 0; quiet < 2; i++ {
		before := w.index
		w.round()
		quiet++
		if w.index != before {
			quiet = 0
		}
		if i > 200 {
			w.t.Fatalf("the cluster does not converge: %s", w.describe())
		}
	}
}

// until runs rounds until a condition holds.
func (w *world) until(done func() bool) {
	w.t.Helper()
	for i := 0; !done(); i++ {
		w.round()
		if i > 100 {
			w.t.Fatalf("the condition does not become true: %s", w.describe())
		}
	}
}

func (w *world) wait(d time.Duration) {
	w.now += int64(d)
	w.settle()
}

func (w *world) receive(n *node) { n.assignments = w.tracker.Response(w.snap(), n.name).Volumes }

func (w *world) request(n *node) *api.PoolSyncRequest {
	w.seq++
	req := &api.PoolSyncRequest{NodeID: n.name, Boot: 1, Seq: w.seq}
	for id, s := range n.statuses {
		report := api.PoolVolumeStatus{ID: id, PoolStatus: s}
		for v := range w.snap().PoolVolumes() {
			if v.Pool.ID == id {
				report.Key = v.Key()
			}
		}
		if im := n.images[id]; im != nil && !im.live && im.asOf != 0 {
			report.Age = time.Duration(max(1, w.now-im.asOf))
		}
		req.Volumes = append(req.Volumes, report)
	}
	return req
}

func (w *world) report(n *node) { w.tracker.Record(w.snap(), w.request(n), w.now) }

// mounted reports whether a task on the node has the volume's live image mounted.
func (w *world) mounted(n *node, key string) bool {
	for _, a := range n.running {
		if slices.Contains(w.imagesOf(a), key) {
			return true
		}
	}
	return false
}

func (w *world) imagesOf(a *state.Alloc) (keys []string) {
	if j := w.snap().JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil {
		for _, r := range j.TaskGroups[0].VolumeRequests() {
			if r.At == "" {
				keys = append(keys, r.SourceOf(a.Index))
			}
		}
	}
	return keys
}

// act carries out a node's assignments without any safeguards, so that it exposes unsafe ones.
func (w *world) act(n *node) {
	for _, a := range n.assignments {
		s := state.PoolStatus{Epoch: a.Epoch}
		switch im := n.images[a.ID]; {
		case n.diskFailed:
			s.DiskFailed, s.Problem = true, "input/output error"
		case im != nil && im.generation > a.Generation:
			s.Conflict, s.Live = true, im.live
		case a.Role == state.PoolPrimary:
			w.bePrimary(n, &a, &s)
		case w.mounted(n, a.Key):
			continue
		case a.Role == state.PoolRemoved:
			w.remove(n, &a)
			s.Removed = true
		default:
			w.beReplica(n, &a, &s)
		}
		if im := n.images[a.ID]; im != nil {
			s.Generation, s.Unit = im.generation, im.unit
		}
		n.statuses[a.ID] = s
	}
}

func (w *world) bePrimary(n *node, a *api.PoolAssignment, s *state.PoolStatus) {
	im := n.images[a.ID]
	if a.Created && (im == nil || !im.live && im.generation == a.Generation) {
		s.Missing = true
		return
	} else if im == nil {
		im = &image{key: a.Key}
		n.images[a.ID] = im
	}
	im.live, im.generation, s.Ready = true, a.Generation, true
	im.snapshot = ""
	if im.broken {
		s.Ready, s.Damaged, s.Unrepairable = false, true, true
		s.Problem = "e2fsck failed"
	}
	if a.Seal && !w.mounted(n, a.Key) {
		im.snapshot = fmt.Sprint("final-", a.Epoch)
	}
	s.Snapshot = im.snapshot
}

func (w *world) beReplica(n *node, a *api.PoolAssignment, s *state.PoolStatus) {
	im := n.images[a.ID]
	if im != nil && a.KeepAs != "" && im.lost[a.KeepAs] == nil {
		im.lost = maps.Collect(maps.All(im.lost))
		im.lost[a.KeepAs] = append([]int64{}, im.writes...)
	}
	if im != nil {
		im.live, im.demoted = false, im.demoted || a.KeepAs != "" && im.generation < a.Generation
	}
	source := w.source(n, a)
	// A node commits the transfers of a unit together.
	if source != nil && !slices.ContainsFunc(n.assignments, func(o api.PoolAssignment) bool {
		return o.Role == state.PoolReplica && slices.Contains(source.unit, o.ID) && w.source(n, &o) == nil
	}) {
		if im == nil {
			im = &image{key: a.Key}
			n.images[a.ID] = im
		}
		im.generation, im.writes, im.asOf = a.Generation, slices.Clone(source.writes), w.now
		im.snapshot, im.unit = source.snapshot, source.unit
		im.broken, im.demoted = false, false
		s.CaughtUp = a.Urgent
		for _, id := range source.unit {
			if o := n.images[id]; o != nil && o.asOf != w.now {
				o.demoted = true
			}
		}
	} else if n.cut && a.PrimaryAddr != "" {
		s.Problem = "no route to host"
	}
	if im != nil {
		s.Ready = !im.demoted && !im.broken && a.Role == state.PoolReplica
		s.Snapshot, s.Keeps = im.snapshot, slices.Sorted(maps.Keys(im.lost))
	}
}

// source returns the image that a replica can read from its primary, or nil.
func (w *world) source(n *node, a *api.PoolAssignment) *image {
	from := w.nodes[a.PrimaryAddr]
	if from == nil || from.dead || from.diskFailed || n.cut || !w.snap().ReceivesPoolVolume(n.name, from.name, a.ID) {
		return nil
	}
	if im := from.images[a.ID]; im != nil && im.live && !im.broken && im.generation == a.Generation {
		return im
	}
	return nil
}

func (w *world) remove(n *node, a *api.PoolAssignment) {
	im := n.images[a.ID]
	delete(n.images, a.ID)
	if im == nil || a.Deleted {
		return
	}
	if len(im.lost) > 0 {
		w.t.Fatalf("node %s was told to delete lost writes of %s", n.name, a.Key)
	}
	for _, other := range w.nodes {
		if o := other.images[a.ID]; o != nil && (o.generation > im.generation || len(o.writes) >= len(im.writes)) {
			return
		}
	}
	w.t.Fatalf("node %s was told to delete the best image of %s", n.name, a.Key)
}

// runTasks starts and stops a node's allocations. Every running one writes once.
func (w *world) runTasks(n *node) {
	for _, a := range slices.Collect(w.snap().AllocsByNode(n.name)) {
		switch {
		case a.TerminalClient():
		case a.TerminalDesired():
			delete(n.running, a.ID)
			w.reportAlloc(a, state.ClientComplete, state.TaskDead)
		case n.running[a.ID] == nil && w.mountable(n, a):
			n.running[a.ID] = a
			w.reportAlloc(a, state.ClientRunning, state.TaskRunning)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(n.running)) {
		w.writeUnit(n, n.running[id])
	}
}

// writeUnit verifies that an allocation's volumes are of one instant, and writes to all of them.
func (w *world) writeUnit(n *node, a *state.Alloc) {
	var ids []string
	for _, key := range w.imagesOf(a) {
		id := w.snap().Volume(key).Pool.ID
		if im := n.images[id]; im == nil || im.broken || n.diskFailed {
			return
		}
		ids = append(ids, id)
		if !slices.Equal(n.images[id].writes, n.images[ids[0]].writes) {
			w.t.Fatalf("the volumes on %s are of different instants: %s", n.name, w.describe())
		}
	}

	w.now++
	for _, id := range ids {
		n.images[id].unit = ids
		w.write(n, id, n.images[id])
	}
}

func (w *world) mountable(n *node, a *state.Alloc) bool {
	return !slices.ContainsFunc(w.imagesOf(a), func(key string) bool {
		return !slices.ContainsFunc(n.assignments, func(o api.PoolAssignment) bool {
			s := n.statuses[o.ID]
			return o.Key == key && o.Role == state.PoolPrimary && o.Created && !o.Seal && s.Ready && s.Epoch == o.Epoch
		})
	})
}

func (w *world) reportAlloc(a *state.Alloc, status, task string) {
	w.seq++
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{NodeID: a.NodeID, Boot: 1, Seq: w.seq,
		Allocs: []state.AllocReport{{ID: a.ID, Status: status, Health: state.HealthHealthy,
			Tasks: map[string]state.TaskState{"main": {State: task, StartedAt: w.now}}}}}}})
}

// write verifies that a task sees every acknowledged write that no failover has announced as lost, and adds one.
func (w *world) write(n *node, id string, im *image) {
	v := w.snap().Volume(im.key)
	if v.NodeID != n.name {
		return // an operator has failed the volume over while this task was running
	}
	if !slices.Equal(im.writes[:min(len(im.writes), len(w.acked[id]))], w.acked[id]) {
		w.t.Fatalf("a task on %s misses writes of %s: it has %d of %d; %s", n.name, im.key, len(im.writes),
			len(w.acked[id]), w.describe())
	}
	im.writes = append(im.writes, w.now)
	w.acked[id] = slices.Clone(im.writes)
}

// check tests the invariants that hold at all times, and gives up the writes that a failover has announced as lost.
func (w *world) check() {
	for v := range w.snap().PoolVolumes() {
		p, writers := v.Pool, 0
		for _, n := range w.nodes {
			if w.mounted(n, v.Key()) {
				writers++
			}
		}
		primaries := len(slices.DeleteFunc(slices.Clone(p.Members), func(m state.PoolMember) bool {
			return m.Role != state.PoolPrimary
		}))
		if !v.Deleted && (primaries != 1 || p.Primary().NodeID != v.NodeID) || writers > 1 {
			w.t.Fatalf("%s has %d primaries and %d writers: %s", v.Name, primaries, writers, w.describe())
		}
		if f := p.LastFailover; f != nil && f.Time > w.failovers[p.ID] {
			w.failovers[p.ID] = f.Time
			if loss, known := f.Loss(); !f.Manual && (!known || loss > p.Policy.LossLimit()) {
				w.t.Fatalf("an automatic failover of %s lost up to %s", v.Name, loss)
			}
			w.acked[p.ID] = slices.DeleteFunc(w.acked[p.ID], func(at int64) bool {
				return at > f.LostFrom && at <= f.LostUntil
			})
		}
	}
	for id, used := range w.snap().PoolUsage() {
		if n := w.snap().Node(id); n != nil && n.Resources.PoolMB > 0 && used > n.Resources.PoolMB {
			w.t.Fatalf("the pool of %s is overcommitted: %s", id, w.describe())
		}
	}
}

// describe lists the members of every volume, primary first, and the running allocations.
func (w *world) describe() string {
	var parts []string
	for v := range w.snap().PoolVolumes() {
		var others []string
		for _, m := range v.Pool.Members {
			switch {
			case m.Role == state.PoolPrimary:
			case m.Role == state.PoolReplica && v.Pool.Current(&m):
				others = append(others, "+"+m.NodeID)
			case m.Role == state.PoolReplica:
				others = append(others, "+"+m.NodeID+"(behind)")
			default:
				others = append(others, "+"+m.NodeID+"("+m.Role+")")
			}
		}
		slices.Sort(others)
		text := v.Name + ":" + v.NodeID + strings.Join(others, "")
		if m := v.Pool.Move; m != nil {
			text += "," + m.Phase + ">" + m.To
		}
		parts = append(parts, text)
	}
	var running []string
	for _, n := range w.nodes {
		for _, a := range n.running {
			running = append(running, fmt.Sprintf("%s%d@%s", a.JobID, a.Index, n.name))
		}
	}
	slices.Sort(running)
	return strings.Join(append(parts, running...), " ")
}

func (w *world) want(state string) {
	w.t.Helper()
	if got := w.describe(); got != state {
		w.t.Fatalf("got %q, want %q", got, state)
	}
}

func (w *world) contains(got string, want ...string) {
	w.t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			w.t.Fatalf("got %q, want it to contain %q", got, text)
		}
	}
}

// health returns the problems and warnings about volumes.
func (w *world) health() (text string) {
	cluster := state.ClusterHealth{Leader: "leader"}
	in := health.Input{Snap: w.snap(), Now: w.now, Scheduler: sched.NewInspector(w.snap(), w.now)}
	o := in.Overview(cluster, func(string) bool { return true }, nil)
	for _, p := range slices.Concat(o.Problems, o.Warnings) {
		if p.Kind == state.ProblemVolume {
			text += p.Subject.Name + ": " + p.What + ": " + p.Why + "\n"
		}
	}
	return text
}

// why returns the closest fit of a job that cannot be placed.
func (w *world) why(id string) string {
	miss := sched.Explain(w.snap(), "default", id, w.now).Groups[0].NearestMiss
	if miss == nil {
		return ""
	}
	return miss.NodeName + ": " + strings.Join(miss.Failed, "; ")
}
