package agenttest

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// releaseLog is a cluster whose tasks append "+RELEASE" to a file in each of their volumes when they start, and
// "-RELEASE" when they stop.
type releaseLog struct {
	*Cluster
	via *Node
	mu  sync.Mutex
}

type releaseRun struct {
	log  *releaseLog
	spec runtime.TaskSpec
	once sync.Once
}

func (r *releaseRun) Signal(syscall.Signal) {}

func (r *releaseRun) Close() { r.once.Do(func() { r.write("-") }) }

func (r *releaseRun) write(sign string) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	for _, v := range r.spec.Volumes {
		f, err := os.OpenFile(filepath.Join(v.Source, "data"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err == nil {
			fmt.Fprint(f, sign, r.spec.Env["RELEASE"])
			f.Close()
		}
	}
}

func withReleaseLog(t *testing.T, workers int, f func(t *testing.T, l *releaseLog)) {
	withReleaseLogIn(t, Options{Servers: 1, Clients: workers, Config: serversOnly(1)}, f)
}

func withReleaseLogIn(t *testing.T, o Options, f func(t *testing.T, l *releaseLog)) {
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		l := &releaseLog{Cluster: c, via: c.Nodes[0]}
		for _, n := range c.Nodes {
			n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
				if strings.HasPrefix(spec.Env["RELEASE"], "bad") {
					(&releaseRun{log: l, spec: spec}).write("+")
					return nil, errors.New("the release is broken")
				}
				r := &releaseRun{log: l, spec: spec}
				r.write("+")
				return r, nil
			})
		}
		f(t, l)
	})
}

// releaseJob returns a job that writes to the given pool volumes, and lists the first one.
func releaseJob(id, release string, volumes ...string) *state.Job {
	job := rollingJob(id, 1, release)
	g := &job.TaskGroups[0]
	g.Tasks[0].Env = map[string]string{"RELEASE": release}
	g.Update.AutoRevert, g.Update.FailFast = true, true
	g.Update.NoFallback = strings.HasPrefix(release, "bad") // auto_revert then returns without the data
	g.Volumes = map[string]state.VolumeRequest{}
	for _, name := range volumes {
		g.Volumes[name] = state.VolumeRequest{Name: name, Type: state.VolumeTypeHost, Source: name, CapacityMB: 64}
		mount := state.VolumeMount{Volume: name, Destination: "/" + name}
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts, mount)
	}
	if len(volumes) > 0 {
		g.Update.Snapshot = &[]string{volumes[0]}
	}
	return job
}

// deploy submits a job, waits until its deployment and any rollback have ended, and returns the deployment.
func (l *releaseLog) deploy(job *state.Job) *state.Rollout {
	l.t.Helper()
	l.submit(l.via, job)
	return l.settle(job.ID)
}

func (l *releaseLog) settle(id string) (r *state.Rollout) {
	l.t.Helper()
	l.Eventually(20*time.Minute, func() error {
		// Listing the versions compares them all, which is too slow for polling.
		d, _, err := l.via.API.JobDeployment(l.t.Context(), id, api.QueryOptions{})
		if err != nil || d == nil || d.Status != state.RolloutSuccessful {
			return fmt.Errorf("the deployment is %+v, %v", d, err)
		}

		resp, _, err := l.via.API.JobVersions(l.t.Context(), id, api.QueryOptions{})
		if err != nil {
			return err
		}

		newest := resp.Versions[0]
		if r = newest.Rollout; r.Status != state.RolloutSuccessful {
			return fmt.Errorf("the deployment is %+v", r)
		}
		if newest.AutoReverted() {
			r = resp.Versions[1].Rollout
		}
		return nil
	})
	return r
}

// wantData checks the file in a snapshot.
func (l *releaseLog) wantData(volume, snapshot, want string) {
	l.t.Helper()
	if got := l.data(volume, snapshot); got != want {
		l.t.Errorf("snapshot %q of %s has %q, want %q", snapshot, volume, got, want)
	}
}

// data returns the file in a snapshot, or in the volume itself if that is "".
func (l *releaseLog) data(volume, snapshot string) string {
	l.t.Helper()
	archive, err := l.via.API.ExportVolume(l.t.Context(), volume, api.VolumeExportRequest{Snapshot: snapshot},
		api.QueryOptions{})
	if err != nil {
		l.t.Fatal(err)
	}
	defer archive.Close()

	var got []byte
	r := tar.NewReader(archive)
	for h, err := r.Next(); err == nil; h, err = r.Next() {
		if h.Name == "data" {
			got, _ = io.ReadAll(r)
		}
	}
	return string(got)
}

// snapshots returns the snapshots of a volume, except for the daily ones.
func (l *releaseLog) snapshots(volume string) []api.VolumeSnapshot {
	l.t.Helper()
	list, err := l.via.API.VolumeSnapshots(l.t.Context(), volume, api.QueryOptions{})
	if err != nil {
		l.t.Fatal(err)
	}
	return slices.DeleteFunc(list.Snapshots, isDaily)
}

func isDaily(s api.VolumeSnapshot) bool { return s.Schedule == "every 24h0m0s" }

// wantCount checks the number of a volume's snapshots.
func (l *releaseLog) wantCount(volume string, want int) {
	l.t.Helper()
	if all := l.snapshots(volume); len(all) != want {
		l.t.Errorf("%s has the snapshots %+v, want %d", volume, all, want)
	}
}

// wantSnapshots checks the names of a volume's snapshots, newest first.
func (l *releaseLog) wantSnapshots(volume string, want ...string) {
	l.t.Helper()
	var got []string
	for _, s := range l.snapshots(volume) {
		got = append(got, s.Name)
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("%s has the snapshots %v, want %v", volume, got, want)
	}
}

func TestUpdateSnapshotHasEveryWriteOfItsUnit(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg", "wal"))
		l.wantSnapshots("pg")

		r := l.deploy(releaseJob("db", "b", "pg", "wal"))
		if len(r.Snapshots) != 2 || r.Snapshots[0].Time != r.Snapshots[1].Time {
			t.Fatalf("the snapshots are %+v, want two of one instant", r.Snapshots)
		}
		for _, u := range r.Snapshots {
			l.wantSnapshots(u.Volume, "update-db-1")
			l.wantData(u.Volume, u.Name, "+a-a")
			if !u.AfterStop || !u.Used || u.ID != l.snapshots(u.Volume)[0].ID {
				t.Errorf("the rollout records %+v", u)
			}
		}

		// Neither a reschedule, a restart of the job nor another size is an update.
		alloc := l.WaitRunning(l.via, "db", 1, time.Minute)[0]
		if _, err := l.via.API.StopAllocation(t.Context(), alloc.ID, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		resized := releaseJob("db", "b", "pg", "wal")
		resized.TaskGroups[0].Tasks[0].Resources.MemoryMB += 8
		l.deploy(resized)
		l.wantSnapshots("pg", "update-db-1")
		l.wantData("pg", "update-db-1", "+a-a")
	})
}

func TestUpdateSnapshotRetention(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "0", "pg"))
		if _, err := l.via.API.CreateVolumeSnapshot(t.Context(), "pg", "update-db-19", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		for i := 1; i <= 20; i++ {
			l.deploy(releaseJob("db", fmt.Sprint(i), "pg"))
		}
		l.wantCount("pg", 21)
		if name := l.snapshots("pg")[1].Name; name != "update-db-19-2" {
			t.Errorf("the snapshot of version 19 is %s", name)
		}

		for range 10 {
			if r := l.deploy(releaseJob("db", "bad", "pg")); !r.Failed() {
				t.Fatalf("the deployment is %+v", r)
			}
		}
		all := l.snapshots("pg")
		hasFirst := slices.ContainsFunc(all, func(s api.VolumeSnapshot) bool { return s.Name == "update-db-21" })
		if len(all) > state.MaxRestorePoints+4 || !hasFirst {
			t.Errorf("after ten failures, the snapshots are %+v, want a limited number with that of the first", all)
		}
	})
}

func TestUpdateFailsWithoutItsSnapshot(t *testing.T) {
	withReleaseLog(t, 2, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg"))
		home := l.WaitRunning(l.via, "db", 1, time.Minute)[0].NodeID
		web := func(release string) *state.Job {
			job := releaseJob("web", release)
			job.Constraints = []state.Constraint{{LTarget: "${node.unique.id}", Operand: "!=", RTarget: home}}
			job.TaskGroups[0].Update.Snapshot = &[]string{"pg"}
			return job
		}

		l.deploy(web("1"))
		if r := l.deploy(web("2")); len(r.Snapshots) != 1 || r.Snapshots[0].AfterStop {
			t.Errorf("the snapshots of a database that serves are %+v", r.Snapshots)
		}
		l.wantData("pg", "update-web-1", "+a")

		serving := l.WaitRunning(l.via, "web", 1, time.Minute)[0].ID
		l.Nodes[slices.IndexFunc(l.Nodes, func(n *Node) bool { return n.ID() == home })].Die()
		r := l.deploy(web("3"))
		if !r.Failed() || !strings.Contains(r.Description, `cannot take a snapshot of volume "pg"`) {
			t.Errorf("the deployment is %+v", r)
		}
		if now := l.WaitRunning(l.via, "web", 1, time.Minute)[0].ID; now != serving {
			t.Errorf("allocation %s was replaced by %s", serving, now)
		}

		// The error names both ways out.
		if _, err := l.via.API.RevertJob(t.Context(), "web", 0, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if r := l.settle("web"); len(r.Snapshots) != 1 || r.Snapshots[0].Error == "" {
			t.Errorf("the rollback records %+v", r.Snapshots)
		}
		if r := l.deploy(releaseJob("web", "3")); r.Failed() {
			t.Errorf("without the snapshot, the deployment is %+v", r)
		}
	})
}

func TestUpdateSnapshotsOfAllocsAndTheirReplicas(t *testing.T) {
	withReleaseLog(t, 2, func(t *testing.T, l *releaseLog) {
		job := func(release string) *state.Job {
			job := releaseJob("shop+db", release, "pg")
			g := &job.TaskGroups[0]
			r := g.Volumes["pg"]
			r.PerAlloc, r.Replicas = true, 1
			g.Count, g.Volumes["pg"] = 2, r
			return job
		}

		l.deploy(job("a"))
		l.deploy(job("b"))
		time.Sleep(time.Minute)
		for _, volume := range []string{"pg[0]", "pg[1]"} {
			l.wantSnapshots(volume, "update-shop-db-1")
			l.wantData(volume, "update-shop-db-1", "+a-a")
			if nodes := l.snapshots(volume)[0].NodeNames; len(nodes) != 2 {
				t.Errorf("the snapshot of %s is on %v, want both nodes", volume, nodes)
			}
		}
	})
}

func TestUpdateSnapshotSurvivesCrashes(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "0", "pg"))
		written := "+0-0"
		for i := 1; i <= 10; i++ {
			l.submit(l.via, releaseJob("db", fmt.Sprint(i), "pg"))
			time.Sleep(time.Duration(i*i) * 3 * time.Millisecond)
			l.via.Crash()
			l.via.Restart()

			l.settle("db")
			l.wantData("pg", fmt.Sprint("update-db-", i), written)
			written += fmt.Sprintf("+%d-%d", i, i)
		}
		l.wantCount("pg", 10)
	})
}
