package agenttest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// rowInterval is the time between two writes of a journal.
const rowInterval = 200 * time.Millisecond

// journal is the job "db", which keeps appending the time to a file in its volume.
type journal struct {
	t      *testing.T
	c      *Cluster
	before []byte // a backup of the cluster from before the job was submitted

	mu   sync.Mutex
	runs []*journalRun
	rows []int64 // everything that was written, including what a failover has lost
}

type journalRun struct {
	j              *journal
	node           *Node
	file           string
	found          []int64 // the rows in the volume when the task started
	started, ended time.Time
	timer          *time.Timer
}

func (r *journalRun) Signal(syscall.Signal) {}

func (r *journalRun) Close() {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	r.ended = time.Now()
	r.timer.Stop()
}

func (r *journalRun) write() {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	if !r.ended.IsZero() {
		return
	}
	row := time.Now().UnixNano()
	f, err := os.OpenFile(r.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = fmt.Fprintln(f, row)
		f.Close()
	}
	if err != nil {
		r.j.t.Errorf("write on %s: %v", r.node.Name, err)
		return
	}
	r.j.rows = append(r.j.rows, row)
	r.timer.Reset(rowInterval)
}

func (j *journal) launch(n *Node, spec runtime.TaskSpec) (fake.Program, error) {
	if spec.Env["NOMAD_JOB_ID"] != "db" {
		return &holder{log: &holderLog{}}, nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	r := &journalRun{j: j, node: n, file: filepath.Join(spec.Volumes[0].Source, "rows"), started: time.Now()}
	if last := len(j.runs) - 1; last >= 0 && j.runs[last].ended.IsZero() {
		j.t.Errorf("the job started on %s while it was running on %s", n.Name, j.runs[last].node.Name)
	}
	text, _ := os.ReadFile(r.file) // a new volume is empty
	for word := range strings.FieldsSeq(string(text)) {
		row, _ := strconv.ParseInt(word, 10, 64)
		r.found = append(r.found, row)
	}
	r.timer = time.AfterFunc(rowInterval, r.write)
	j.runs = append(j.runs, r)
	return r, nil
}

// await waits for the nth start of the task. It returns that run, the one before, and the rows that it misses.
func (j *journal) await(n int, limit time.Duration) (run, previous journalRun, lost []int64) {
	j.t.Helper()
	j.c.Eventually(limit, func() error {
		j.mu.Lock()
		defer j.mu.Unlock()
		if len(j.runs) != n {
			return fmt.Errorf("the task has started %d times, want %d", len(j.runs), n)
		}
		run, previous = *j.runs[n-1], *j.runs[max(0, n-2)]
		lost = slices.DeleteFunc(slices.Clone(j.rows), func(row int64) bool {
			return row > run.started.UnixNano() || slices.Contains(run.found, row)
		})
		return nil
	})
	return run, previous, lost
}

// volume waits until the volume satisfies a condition.
func (j *journal) volume(what string, holds func(*api.VolumeView) bool) (v *api.VolumeView) {
	j.t.Helper()
	j.c.Eventually(time.Minute, func() (err error) {
		if v, _, err = j.c.Nodes[0].API.Volume(j.t.Context(), "pg", api.QueryOptions{}); err == nil && !holds(v) {
			err = fmt.Errorf("the volume is not %s: %+v", what, *v.Pool)
		}
		return err
	})
	return v
}

func (j *journal) protected() *api.VolumeView {
	j.t.Helper()
	return j.volume("replicated once", func(v *api.VolumeView) bool {
		return len(v.Pool.Members) == 2 && len(v.Pool.Replicas()) == 1 && v.Pool.Current(v.Pool.Replicas()[0])
	})
}

func (j *journal) nodeWithID(id string) *Node {
	return j.c.Nodes[slices.IndexFunc(j.c.Nodes, func(n *Node) bool { return n.Running() && n.ID() == id })]
}

func journalJob(failoverAfter time.Duration) *state.Job {
	job := rollingJob("db", 1, "1")
	g := &job.TaskGroups[0]
	g.Singleton = true
	g.Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: state.VolumeTypeHost, Source: "pg",
		CapacityMB: 64, Replicas: 1, FailoverAfter: &failoverAfter}}
	g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	return job
}

// withJournal runs a singleton with one replica on three workers, until it has written for a while.
func withJournal(t *testing.T, failoverAfter time.Duration, f func(t *testing.T, j *journal, primary, replica *Node)) {
	inBubble(t, Options{Servers: 1, Clients: 3, Config: serversOnly(1)}, func(t *testing.T, c *Cluster) {
		j := &journal{t: t, c: c}
		for _, n := range c.Nodes {
			n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) { return j.launch(n, spec) })
			defer n.Machine.Reboot() // ends the writes
		}
		j.before = c.backup(c.Nodes[0])
		c.submit(c.Nodes[0], journalJob(failoverAfter))
		first, _, _ := j.await(1, 10*time.Second)
		time.Sleep(17 * time.Second)
		f(t, j, first.node, j.nodeWithID(j.protected().Pool.Replicas()[0].NodeID))
	})
}

func TestPoolVolumeFailsOverAndItsPrimaryReturns(t *testing.T) {
	withJournal(t, 0, func(t *testing.T, j *journal, primary, replica *Node) {
		// The announced period ends when the server computes it, which is before the response arrives.
		asked := time.Now()
		announced := j.protected().Replication.Loss
		until := time.Unix(0, announced.Since).Add(announced.AtMost)
		if until.Before(asked) || announced.AtMost > 11*time.Second {
			t.Fatalf("at %s, the possible loss is the %s until %s", asked, announced.AtMost, until)
		}

		primary.Die()
		run, old, lost := j.await(2, 20*time.Second)
		t.Logf("failover after %s; announced loss %s", run.started.Sub(old.ended), announced.AtMost)
		if run.node != replica || len(lost) == 0 || len(run.found) == 0 || lost[0] < announced.Since {
			t.Fatalf("started on %s with %d rows, and lost %d; announced: %+v", run.node.Name, len(run.found), lost,
				announced)
		}

		f := j.volume("failed over", func(v *api.VolumeView) bool {
			return v.Pool.LastFailover != nil
		}).Pool.LastFailover
		if lost[0] < f.LostFrom || lost[len(lost)-1] > f.LostUntil {
			t.Errorf("lost the rows from %d to %d, but the volume records %+v", lost[0], lost[len(lost)-1], f)
		}

		primary.Restart()
		j.volume("replicated to its former primary", func(v *api.VolumeView) bool {
			return len(v.Pool.Members) == 2 && v.Pool.Member(f.From) != nil && v.Pool.Current(v.Pool.Member(f.From))
		})
		j.await(2, time.Second)
		archive, err := primary.API.ExportVolume(t.Context(), "pg", api.VolumeExportRequest{Snapshot: f.Snapshot},
			api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer archive.Close()
		if data, err := io.ReadAll(archive); !strings.Contains(string(data), fmt.Sprint(lost[len(lost)-1])) {
			t.Errorf("snapshot %s lacks the last lost row (error: %v)", f.Snapshot, err)
		}
	})
}

func TestPoolVolumeWaitsForARebootingPrimary(t *testing.T) {
	withJournal(t, 5*time.Minute, func(t *testing.T, j *journal, primary, _ *Node) {
		primary.Die()
		time.Sleep(time.Minute)
		j.await(1, time.Second)
		primary.Restart()
		if run, _, lost := j.await(2, 20*time.Second); run.node != primary || len(lost) > 0 {
			t.Errorf("started on %s, and lost %d rows", run.node.Name, len(lost))
		}
	})
}

func TestPoolVolumeWithAWipedPrimary(t *testing.T) {
	withJournal(t, 10*time.Second, func(t *testing.T, j *journal, primary, replica *Node) {
		primary.Die()
		if err := os.RemoveAll(filepath.Join(primary.Dir, "pool")); err != nil {
			t.Fatal(err)
		}
		primary.Restart()
		if run, _, _ := j.await(2, time.Minute); run.node != replica || len(run.found) == 0 {
			t.Errorf("started on %s with %d rows", run.node.Name, len(run.found))
		}
		j.protected()
	})
}

func TestPoolVolumeMovesUnderLoad(t *testing.T) {
	withJournal(t, 0, func(t *testing.T, j *journal, primary, replica *Node) {
		c, admin := j.c, j.c.Nodes[0].API
		moved := func(n int) *Node {
			t.Helper()
			run, old, lost := j.await(n, 30*time.Second)
			t.Logf("down for %s", run.started.Sub(old.ended))
			if down := run.started.Sub(old.ended); down > 5*time.Second || len(lost) > 0 || run.node == old.node {
				t.Fatalf("moved to %s after %s, and lost %d rows", run.node.Name, down, len(lost))
			}
			return run.node
		}
		third := c.Others(c.Nodes[0], primary, replica)[0]
		if _, err := admin.MoveVolume(t.Context(), "pg", third.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if n := moved(2); n != third {
			t.Fatalf("moved to %s, want %s", n.Name, third.Name)
		}
		j.protected()

		drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
		if _, err := admin.DrainNode(t.Context(), third.ID(), drain, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		moved(3)
		j.volume("gone from the drained node", func(v *api.VolumeView) bool { return v.Pool.Member(third.ID()) == nil })
		j.protected()

		_, err := admin.DeleteVolume(t.Context(), "pg", false, api.WriteOptions{})
		if err == nil || !strings.Contains(err.Error(), "allocation db.") {
			t.Errorf("deleting the volume: got %v, want an error that names its allocation", err)
		}
	})
}

func TestPoolVolumeFailoverIsExplained(t *testing.T) {
	withJournal(t, 0, func(t *testing.T, j *journal, primary, replica *Node) {
		admin := j.c.Nodes[0].API
		n, _, err := admin.Node(t.Context(), replica.ID(), api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		j.c.Others(j.c.Nodes[0], primary, replica)[0].Stop() // the replica would move there
		time.Sleep(30 * time.Second)

		filler := Job("filler", 1)
		filler.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: replica.Name}}
		filler.TaskGroups[0].Tasks[0].Resources.MemoryMB = n.Resources.MemoryMB - 1
		j.c.submit(j.c.Nodes[0], filler)
		j.c.WaitRunning(j.c.Nodes[0], "filler", 1, 10*time.Second)
		primary.Die()
		time.Sleep(30 * time.Second)
		why, _, err := admin.ExplainJob(t.Context(), "db", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if miss := why.Groups[0].NearestMiss; miss == nil || miss.NodeName != replica.Name ||
			!strings.Contains(miss.Failed[0], "memory") {
			t.Errorf("the closest fit is %+v, want %s for lack of memory", miss, replica.Name)
		}
	})
}

// continueOn waits until the restored cluster names the node with the newest data, and fails the volume over to it.
func (j *journal) continueOn(n *Node, starts int) {
	j.t.Helper()
	j.volume("waiting for a failover to "+n.Name, func(v *api.VolumeView) bool {
		m := v.Pool.Successor()
		return m != nil && m.NodeID == n.ID() && m.Status.Live
	})
	time.Sleep(30 * time.Second)
	j.await(starts, time.Second)
	if _, err := j.c.Nodes[0].API.FailoverVolume(j.t.Context(), "pg", api.VolumeFailoverRequest{NodeID: n.ID()},
		api.WriteOptions{}); err != nil {
		j.t.Fatal(err)
	}
	if run, _, lost := j.await(starts+1, 5*time.Minute); run.node != n || len(run.found) == 0 || len(lost) > 0 {
		j.t.Fatalf("started on %s with %d rows, and lost %d", run.node.Name, len(run.found), len(lost))
	}
	j.protected()
}

func TestPoolVolumeNewerThanRestoredBackupIsAdopted(t *testing.T) {
	withJournal(t, 0, func(t *testing.T, j *journal, primary, _ *Node) {
		j.c.restore(j.c.Nodes[0], j.before)
		time.Sleep(time.Minute)
		job := journalJob(0)
		job.TaskGroups[0].Tasks[0].RestartPolicy.Attempts = 20 // the mount fails until the failover
		j.c.submit(j.c.Nodes[0], job)
		j.continueOn(primary, 1)
	})
}

func TestPoolVolumeMovedAfterRestoredBackupNamesItsLastPrimary(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	withJournal(t, 0, func(t *testing.T, j *journal, _, replica *Node) {
		backup := j.c.backup(j.c.Nodes[0])
		if _, err := j.c.Nodes[0].API.MoveVolume(t.Context(), "pg", replica.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		j.await(2, 30*time.Second)
		j.protected()
		j.c.restore(j.c.Nodes[0], backup)
		j.continueOn(replica, 2)
	})
}
