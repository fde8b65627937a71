package agenttest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// storageCluster is a cluster that runs the test plugin under the ID "disk". Its controller, if separate, is on via.
type storageCluster struct {
	*Cluster
	via *Node
}

// withStorage runs a test once the plugin is healthy on all nodes, and then checks that no call violated the
// specification.
func withStorage(t *testing.T, o Options, monolith bool, env map[string]string, f func(t *testing.T,
	c storageCluster)) {
	t.Helper()
	inBubble(t, o, func(t *testing.T, cluster *Cluster) {
		c := storageCluster{cluster, cluster.Nodes[len(cluster.Nodes)-1]}
		if monolith {
			c.deploy(storagePlugin("nodes", state.CSIPluginMonolith, env))
		} else {
			c.deploy(storagePlugin("nodes", state.CSIPluginNode, env))
			c.deploy(onNode(storagePlugin("controller", state.CSIPluginController, env), c.via))
		}
		c.Eventually(time.Minute, func() error {
			p, _, err := c.via.API.CSIPlugin(t.Context(), "disk", api.QueryOptions{})
			if err == nil && (p.NodesHealthy != len(c.Nodes) || p.ControllersHealthy == 0) {
				err = fmt.Errorf("the plugin is %+v", p.CSIPluginHealth)
			}
			return err
		})
		f(t, c)
		if misuse := c.storage().Misuse; len(misuse) > 0 {
			t.Errorf("calls that the specification forbids: %q", misuse)
		}
	})
}

func storagePlugin(id, kind string, env map[string]string) *state.Job {
	j := Job(id, 1)
	task := &j.TaskGroups[0].Tasks[0]
	task.CSIPlugin = &state.CSIPluginConfig{ID: "disk", Type: kind, MountDir: "/csi", StagePublishBaseDir: "/local/csi",
		HealthTimeout: 30 * time.Second}
	task.Env = map[string]string{"CSI_MODE": kind}
	maps.Copy(task.Env, env)
	if kind != state.CSIPluginController {
		j.Type = state.JobTypeSystem
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{}
	}
	return j
}

// volumeUser returns a job that mounts a CSI volume.
func volumeUser(id, volume string, count int) *state.Job {
	j := Job(id, count)
	g := &j.TaskGroups[0]
	g.Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: state.VolumeTypeCSI, Source: volume}}
	g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	return j
}

func volumeSpec(id, mode string) api.CSIVolume {
	return api.CSIVolume{ID: id, PluginID: "disk", RequestedCapacityMin: 64 << 20,
		RequestedCapabilities: []api.CSICapability{{AccessMode: mode, AttachmentMode: "file-system"}}}
}

const oneWriter = "single-node-writer"

func (c storageCluster) must(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// deploy retries, because a new cluster takes a moment to raise its feature level, or may be electing a leader.
func (c storageCluster) deploy(j *state.Job) {
	c.t.Helper()
	c.Eventually(30*time.Second, func() error { return c.Run(c.via, j) })
}

func (c storageCluster) storage() *csiplugin.State {
	c.t.Helper()
	st, err := c.Storage.State()
	c.must(nil, err)
	return st
}

func (c storageCluster) inject(faults ...csiplugin.Fault) { c.must(nil, c.Storage.Inject(faults...)) }

func (c storageCluster) create(spec api.CSIVolume) *api.VolumeView {
	c.t.Helper()
	c.must(c.via.API.CreateCSIVolume(c.t.Context(), spec, api.WriteOptions{}))
	return c.waitFor(spec.Namespace, spec.ID, api.VolumeReady)
}

func (c storageCluster) waitFor(namespace, name, status string) (v *api.VolumeView) {
	c.t.Helper()
	c.Eventually(3*time.Minute, func() (err error) {
		v, _, err = c.via.API.Volume(c.t.Context(), name, api.QueryOptions{Namespace: namespace})
		if err == nil && v.Status != status {
			err = fmt.Errorf("volume %s is %s: %s", name, v.Status, v.Problem)
		}
		return err
	})
	return v
}

// mounted is a volume as one running task sees it.
type mounted struct {
	node *Node
	path string
}

// mounts returns the volumes of the running tasks of a job on the given nodes, by default on all.
func (c storageCluster) mounts(job string, nodes ...*Node) (all []mounted) {
	if nodes == nil {
		nodes = c.Nodes
	}
	for _, n := range nodes {
		for _, id := range n.Machine.Running() {
			if spec, _ := n.Machine.Spec(id); spec.Env["NOMAD_JOB_ID"] == job {
				all = append(all, mounted{n, spec.Volumes[0].Source})
			}
		}
	}
	return all
}

// waitMounted waits until a job runs on one of the nodes.
func (c storageCluster) waitMounted(job string, nodes ...*Node) mounted {
	c.t.Helper()
	c.Eventually(6*time.Minute, func() error {
		if len(c.mounts(job, nodes...)) == 0 {
			return fmt.Errorf("%s is not running: %s", job, c.why(job))
		}
		return nil
	})
	return c.mounts(job, nodes...)[0]
}

func (c storageCluster) write(m mounted, data string) {
	c.t.Helper()
	c.must(nil, m.node.CSI.Write(m.path, data))
}

func (c storageCluster) wantData(m mounted, want string) {
	c.t.Helper()
	if got, err := m.node.CSI.Read(m.path); got != want || err != nil {
		c.t.Fatalf("the volume on %s has %q, %v; want %q", m.node.Name, got, err, want)
	}
}

// why returns the explanation of a job and the cluster's problems.
func (c storageCluster) why(job string) string {
	e, _, err := c.via.API.ExplainJob(c.t.Context(), job, api.QueryOptions{})
	o, _ := c.via.API.Overview(c.t.Context())
	text, _ := json.Marshal([]any{e, o, err})
	return strings.ReplaceAll(string(text), `\"`, `"`)
}

func (c storageCluster) waitWhy(job, text string) {
	c.t.Helper()
	c.Eventually(6*time.Minute, func() error {
		if why := c.why(job); !strings.Contains(why, text) {
			return fmt.Errorf("%q is not in %s", text, why)
		}
		return nil
	})
}

// stopAndRelease stops jobs and waits until no claim, attachment or mount of any volume is left.
func (c storageCluster) stopAndRelease(jobs ...string) {
	c.t.Helper()
	for _, job := range jobs {
		c.must(c.via.API.StopJob(c.t.Context(), job, true, api.WriteOptions{}))
	}
	c.Eventually(5*time.Minute, c.released)
}

func (c storageCluster) released() error {
	volumes, _, err := c.via.API.Volumes(c.t.Context(), api.QueryOptions{})
	for _, v := range volumes {
		if len(v.CSI.Claims)+len(v.Allocations) > 0 {
			return fmt.Errorf("volume %s has the claims %+v and is used by %+v", v.Name, v.CSI.Claims, v.Allocations)
		}
	}
	for _, v := range c.storage().Volumes {
		if len(v.Attached) > 0 {
			return fmt.Errorf("volume %s is attached to %v", v.Name, v.Attached)
		}
	}
	for _, n := range c.Nodes {
		if mounts, _ := n.CSI.Mounts(""); len(mounts) > 0 {
			return fmt.Errorf("%s has the mounts %v", n.Name, mounts)
		}
	}
	return err
}

func (c storageCluster) waitGone(name string) {
	c.t.Helper()
	c.Eventually(3*time.Minute, func() error {
		if v, _, err := c.via.API.Volume(c.t.Context(), name, api.QueryOptions{}); !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("volume %s still exists: %+v, %v", name, v, err)
		}
		return nil
	})
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}

func TestCSIVolumeLifecycle(t *testing.T) {
	for _, monolith := range []bool{true, false} {
		t.Run(fmt.Sprint("monolith=", monolith), func(t *testing.T) {
			withStorage(t, Options{Servers: 1, Clients: 2}, monolith, nil, func(t *testing.T, c storageCluster) {
				ctx, w := t.Context(), api.WriteOptions{}
				c.deploy(onNode(volumeUser("db", "pg", 1), c.Nodes[0])) // it waits for the volume
				c.create(volumeSpec("pg", oneWriter))
				c.write(c.waitMounted("db", c.Nodes[0]), "rows")
				_, err := c.via.API.DeleteVolume(ctx, "pg", true, w)
				wantError(t, err, "is using the volume")

				c.deploy(onNode(volumeUser("db", "pg", 1), c.Nodes[1]))
				c.wantData(c.waitMounted("db", c.Nodes[1]), "rows")
				c.stopAndRelease("db")

				id := c.waitFor("", "pg", api.VolumeReady).CSI.ExternalID
				c.must(c.via.API.DeregisterCSIVolume(ctx, "pg", false, w))
				again := volumeSpec("old", oneWriter)
				again.ExternalID = id
				c.must(c.via.API.RegisterCSIVolume(ctx, again, w))
				again.ID = "twin"
				_, err = c.via.API.RegisterCSIVolume(ctx, again, w)
				wantError(t, err, `volume "old" already has the external ID`)
				c.deploy(volumeUser("db", "old", 1))
				c.wantData(c.waitMounted("db"), "rows")
				c.stopAndRelease("db")

				c.must(c.via.API.DeleteVolume(ctx, "old", false, w))
				c.waitGone("old")
				if left := c.storage().Volumes; len(left) > 0 {
					t.Errorf("the storage system still has %v", left)
				}
			})
		})
	}
}

func TestCSIAccessModes(t *testing.T) {
	withStorage(t, Options{Servers: 1, Clients: 1}, true, nil, func(t *testing.T, c storageCluster) {
		c.create(volumeSpec("pg", oneWriter))
		c.deploy(volumeUser("db", "pg", 2))
		c.waitMounted("db")
		c.waitWhy("db", "allows only one writer")

		c.create(volumeSpec("media", "multi-node-multi-writer"))
		staged := c.storage().Count("NodeStageVolume")
		c.deploy(onNode(volumeUser("web", "media", 3), c.Nodes[0]))
		c.WaitRunning(c.via, "web", 3, time.Minute)
		web := c.mounts("web")
		c.write(web[0], "shared")
		c.wantData(web[2], "shared")
		if n := c.storage().Count("NodeStageVolume") - staged; n != 1 || len(c.mounts("db")) != 1 {
			t.Errorf("media was staged %d times, and pg has %d writers; want 1 and 1", n, len(c.mounts("db")))
		}
		c.deploy(onNode(volumeUser("other", "media", 1), c.Nodes[1]))
		c.wantData(c.waitMounted("other"), "shared")
		c.stopAndRelease("db", "web", "other")
	})
}

// TestCSINodeLoss partitions a writer's node, so that the writer keeps running.
func TestCSINodeLoss(t *testing.T) {
	unfenced := map[string]string{"CSI_WITHOUT": state.CSICapPublish}
	o := Options{Servers: 1, Clients: 3, Config: shortGrace}
	start := func(c storageCluster, job *state.Job) (old mounted, others []*Node) {
		c.create(volumeSpec("pg", oneWriter))
		job.Affinities = []state.Affinity{{LTarget: "${node.unique.name}", Operand: "=", RTarget: "n2", Weight: 100}}
		c.deploy(job)
		old = c.waitMounted("db", c.Nodes[1])
		c.write(old, "rows")
		c.Split([]*Node{old.node}, c.Others(old.node))
		return old, c.Others(old.node)
	}
	t.Run("controller", func(t *testing.T) {
		withStorage(t, o, false, nil, func(t *testing.T, c storageCluster) {
			c.inject(csiplugin.Fault{Method: "ControllerUnpublishVolume", Code: codes.Unavailable})
			old, others := start(c, volumeUser("db", "pg", 1))
			c.waitWhy("db", "volume cannot be detached from node n2")
			if len(c.mounts("db", others...)) > 0 {
				t.Fatal("a second writer started before the first was fenced")
			}
			c.inject()
			c.wantData(c.waitMounted("db", others...), "rows")
			if err := old.node.CSI.Write(old.path, "stale"); !errors.Is(err, syscall.EIO) {
				t.Errorf("the old writer got %v, want EIO", err)
			}
			c.Net.Heal()
			c.stopAndRelease("db")
		})
	})
	t.Run("forced", func(t *testing.T) {
		withStorage(t, o, false, unfenced, func(t *testing.T, c storageCluster) {
			old, others := start(c, volumeUser("db", "pg", 1))
			c.waitWhy("db", "drover volume detach --force pg n2")
			time.Sleep(3 * time.Minute)
			_, err := c.via.API.DetachCSIVolume(t.Context(), "pg", "n2", false, api.WriteOptions{})
			wantError(t, err, "use --force")
			if len(c.mounts("db", others...)) > 0 {
				t.Fatal("a second writer started although the plugin cannot fence")
			}
			old.node.Die()
			c.must(c.via.API.DetachCSIVolume(t.Context(), "pg", "n2", true, api.WriteOptions{}))
			c.wantData(c.waitMounted("db", others...), "rows")
			c.Net.Heal()
			old.node.Restart()
			c.Always(30*time.Second, func() error {
				if len(c.mounts("db")) != 1 {
					return fmt.Errorf("the writers are %v", c.mounts("db"))
				}
				return nil
			})
			c.stopAndRelease("db")
		})
	})
	t.Run("singleton", func(t *testing.T) {
		withStorage(t, o, false, unfenced, func(t *testing.T, c storageCluster) {
			job := volumeUser("db", "pg", 1)
			job.TaskGroups[0].Singleton = true
			old, others := start(c, job)
			c.wantData(c.waitMounted("db", others...), "rows")
			if len(c.mounts("db", old.node)) > 0 {
				t.Fatal("the old writer is still running")
			}
			c.Net.Heal()
			c.stopAndRelease("db")
		})
	})
}

// TestCSICrashDuringCall crashes the leader, the controller's agent and the consumer's agent during each call in turn.
func TestCSICrashDuringCall(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for _, victim := range []string{"leader", "controller", "node"} {
		t.Run(victim, func(t *testing.T) {
			withStorage(t, Options{Servers: 3, Clients: 2}, false, nil, func(t *testing.T, c storageCluster) {
				controller, node := c.via, c.Nodes[3]
				if victim == "controller" {
					c.via = c.Nodes[0]
				}
				during := func(method string, trigger func()) {
					c.inject(csiplugin.Fault{Method: method, Times: 1, Delay: 8 * time.Second})
					trigger()
					c.Eventually(3*time.Minute, func() error {
						if len(c.storage().Faults) > 0 {
							return errors.New(method + " was not called")
						}
						return nil
					})
					n := map[string]*Node{"leader": c.Leader(), "controller": controller, "node": node}[victim]
					n.Crash()
					time.Sleep(4 * time.Second)
					n.Restart()
					c.WaitReady(time.Minute)
				}
				ctx, w := t.Context(), api.WriteOptions{}
				job := onNode(volumeUser("db", "pg", 1), node)
				during("CreateVolume", func() {
					c.must(c.via.API.CreateCSIVolume(ctx, volumeSpec("pg", oneWriter), w))
				})
				for _, methods := range [][2]string{
					{"ControllerPublishVolume", "ControllerUnpublishVolume"}, {"NodeStageVolume", "NodeUnstageVolume"},
					{"NodePublishVolume", "NodeUnpublishVolume"},
				} {
					during(methods[0], func() { c.deploy(job) })
					c.write(c.waitMounted("db"), methods[0])
					during(methods[1], func() { c.must(c.via.API.StopJob(ctx, "db", true, w)) })
					c.stopAndRelease()
				}
				// The job is stopped while the outcome of the attach is unknown.
				during("ControllerPublishVolume", func() { c.deploy(job) })
				c.stopAndRelease("db")
				c.Always(15*time.Second, c.released)
				if n := len(c.storage().Volumes); n != 1 {
					t.Fatalf("the storage system has %d volumes, want 1", n)
				}
				during("DeleteVolume", func() { c.must(c.via.API.DeleteVolume(ctx, "pg", false, w)) })
				c.waitGone("pg")
				if n := len(c.storage().Volumes); n != 0 {
					t.Fatalf("the storage system has %d volumes, want none", n)
				}
			})
		})
	}
}

// TestCSIDrain drains the only node that has a controller, while a system job and a service have volumes on it.
func TestCSIDrain(t *testing.T) {
	for _, deadline := range []time.Duration{time.Hour, time.Second} {
		t.Run(deadline.String(), func(t *testing.T) {
			withStorage(t, Options{Servers: 1}, true, nil, func(t *testing.T, c storageCluster) {
				for id, kind := range map[string]string{"agent": state.JobTypeSystem, "batch": state.JobTypeBatch} {
					c.create(volumeSpec(id, oneWriter))
					job := volumeUser(id, id, 1)
					g := &job.TaskGroups[0]
					job.Type, g.ReschedulePolicy = kind, state.ReschedulePolicy{}
					g.Tasks[0].Config = map[string]any{"ignore_term": true}
					g.Tasks[0].KillTimeout = 20 * time.Second
					if kind == state.JobTypeBatch {
						g.MaxRunDuration, g.Update = 2*time.Minute, state.UpdateStrategy{}
					}
					c.deploy(job)
					c.waitMounted(id)
				}
				c.must(c.via.API.DrainNode(t.Context(), c.via.ID(), api.DrainRequest{
					DrainSpec: &api.DrainSpec{Deadline: deadline}}, api.WriteOptions{}))
				c.Eventually(10*time.Minute, func() error {
					plugin, err := c.Allocs(c.via, "nodes")
					mounts, _ := c.via.CSI.Mounts("")
					switch {
					case err != nil:
						return err
					case plugin[0].DesiredStatus != state.DesiredRun && len(mounts) > 0:
						t.Fatalf("the plugin was stopped before %v were unmounted", mounts)
					case c.Tasks() > 0:
						return fmt.Errorf("%d tasks are running", c.Tasks())
					}
					return nil
				})
				if deadline == time.Hour {
					c.must(nil, c.released())
				}
			})
		})
	}
}

func TestCSITopologyAndLimits(t *testing.T) {
	env := map[string]string{"CSI_ZONE": "${node.unique.name}", "CSI_MAX_VOLUMES": "2"}
	withStorage(t, Options{Servers: 1, Clients: 2}, false, env, func(t *testing.T, c storageCluster) {
		zones := []string{"n2", "n1", "n2", "n2"}
		for i, zone := range zones {
			spec := volumeSpec(fmt.Sprintf("data[%d]", i), oneWriter)
			spec.RequestedTopologies = &api.CSITopologyRequest{
				Required: []state.CSITopology{{Segments: map[string]string{"zone": zone}}}}
			c.create(spec)
		}
		job := volumeUser("db", "data", len(zones))
		request := job.TaskGroups[0].Volumes["data"]
		request.PerAlloc = true
		job.TaskGroups[0].Volumes["data"] = request
		c.deploy(job)
		for _, a := range c.WaitRunning(c.via, "db", 3, time.Minute) {
			v := c.waitFor("", fmt.Sprintf("data[%d]", a.Index), api.VolumeReady)
			if a.NodeName != zones[a.Index] || len(v.Allocations) != 1 || v.Allocations[0].ID != a.ID {
				t.Errorf("%s is on %s, and its volume is used by %v", a.Name, a.NodeName, v.Allocations)
			}
		}
		c.waitWhy("db", "limit of 2 volumes")
		c.waitWhy("db", "not accessible from the node's topology")
		c.stopAndRelease("db")
	})
}

func TestCSINamespaces(t *testing.T) {
	withStorage(t, Options{Servers: 1}, true, nil, func(t *testing.T, c storageCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		c.must(c.via.API.PutQuota(ctx, &state.Quota{Name: "small", Limits: []state.QuotaLimit{{
			RegionLimit: state.QuotaResources{Storage: state.QuotaStorage{HostVolumesMB: 100}}}}}, w))
		c.must(c.via.API.PutNamespace(ctx, &state.Namespace{Name: "shop", Quota: "small"}, w))
		spec := volumeSpec("pg", oneWriter)
		for _, namespace := range []string{"default", "shop"} {
			spec.Namespace = namespace
			c.create(spec)
			job := volumeUser(namespace, "pg", 1)
			job.Namespace = namespace
			c.deploy(job)
			m := c.waitMounted(namespace)
			c.wantData(m, "")
			c.write(m, namespace)
		}
		c.wantData(c.waitMounted("default"), "default")

		spec.RequestedCapacityMin = 128 << 20
		_, err := c.via.API.CreateCSIVolume(ctx, spec, w)
		wantError(t, err, `quota "small" is exhausted`)
		spec.ID, spec.RequestedCapacityMin = "second", 64<<20
		_, err = c.via.API.CreateCSIVolume(ctx, spec, w)
		wantError(t, err, `quota "small" is exhausted`)

		// The volumes keep the plugin's ID in its namespace, even without its job.
		c.must(c.via.API.StopJob(ctx, "nodes", true, w))
		impostor := storagePlugin("nodes", state.CSIPluginMonolith, nil)
		impostor.Namespace = "shop"
		wantError(t, c.Run(c.via, impostor), `the plugin ID "disk" belongs to namespace "default"`)
	})
}

func TestCSIExpansionAndSnapshots(t *testing.T) {
	withStorage(t, Options{Servers: 1, Clients: 1}, false, nil, func(t *testing.T, c storageCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		spec := volumeSpec("pg", oneWriter)
		id := c.create(spec).CSI.ExternalID
		c.deploy(volumeUser("db", "pg", 1))
		m := c.waitMounted("db")
		c.write(m, "monday")
		taken, err := c.via.API.CreateCSISnapshot(ctx, api.CSISnapshot{SourceVolumeID: "pg", Name: "monday"}, w)
		c.must(nil, err)
		c.write(m, "tuesday")

		starts := c.Starts()
		spec.RequestedCapacityMin = 256 << 20
		if v := c.create(spec); v.Capacity != 256<<20 {
			t.Errorf("the capacity is %d", v.Capacity)
		}
		c.Eventually(2*time.Minute, func() error {
			if v := c.storage().Volumes[id]; v.FSBytes != 256<<20 {
				return fmt.Errorf("the file system has %d bytes", v.FSBytes)
			}
			return nil
		})
		c.wantData(m, "tuesday")
		if c.Starts() != starts {
			t.Error("the expansion restarted a task")
		}
		spec.RequestedCapacityMin, spec.RequestedCapacityMax = 0, 128<<20
		_, err = c.via.API.CreateCSIVolume(ctx, spec, w)
		wantError(t, err, "cannot shrink")

		restored, clone := volumeSpec("monday", oneWriter), volumeSpec("tuesday", oneWriter)
		restored.SnapshotID = taken.Snapshots[0].ID
		clone.CloneID, clone.RequestedCapacityMin = "pg", 256<<20
		for _, spec := range []api.CSIVolume{restored, clone} {
			c.create(spec)
			c.deploy(volumeUser(spec.ID, spec.ID, 1))
			c.wantData(c.waitMounted(spec.ID), spec.ID)
		}
		list, err := c.via.API.CSISnapshots(ctx, api.CSISnapshot{PluginID: "disk"}, api.QueryOptions{})
		if err != nil || len(list.Snapshots) != 1 || list.Snapshots[0].SourceVolumeID != "pg" {
			t.Fatalf("the snapshots are %+v, %v", list, err)
		}
		c.must(c.via.API.DeleteCSISnapshot(ctx, list.Snapshots[0], w))
		restored.ID = "late"
		c.must(c.via.API.CreateCSIVolume(ctx, restored, w))
		if v := c.waitFor("", "late", api.VolumeFailed); !strings.Contains(v.Problem, "NotFound") {
			t.Errorf("the problem is %q", v.Problem)
		}
		c.waitWhy("db", "volume cannot be created")
		c.must(c.via.API.DeleteVolume(ctx, "late", false, w))
		c.waitGone("late")
	})
}

func TestCSIOfflineExpansion(t *testing.T) {
	env := map[string]string{"CSI_WITHOUT": "ONLINE"}
	withStorage(t, Options{Servers: 1}, true, env, func(t *testing.T, c storageCluster) {
		spec := volumeSpec("pg", oneWriter)
		c.create(spec)
		c.deploy(volumeUser("db", "pg", 1))
		c.waitMounted("db")
		spec.RequestedCapacityMin = 256 << 20
		c.must(c.via.API.CreateCSIVolume(t.Context(), spec, api.WriteOptions{}))
		c.waitWhy("db", "expands only volumes that are not in use")
		c.stopAndRelease("db")
		if v := c.waitFor("", "pg", api.VolumeReady); v.Capacity != 256<<20 {
			t.Errorf("the capacity is %d", v.Capacity)
		}
	})
}

func TestCSISecrets(t *testing.T) {
	const password, unused, flag = "hunter2", "an-unused-csi-secret", "a-password-in-a-flag"
	withStorage(t, Options{Servers: 1, Clients: 1}, false, map[string]string{"CSI_PASSWORD": password},
		func(t *testing.T, c storageCluster) {
			ctx, w := t.Context(), api.WriteOptions{}
			spec := volumeSpec("pg", oneWriter)
			spec.Secrets = map[string]string{"password": "wrong", "token": unused}
			spec.MountOptions = &state.CSIMountOptions{FSType: "ext4", MountFlags: []string{"pass=" + flag}}
			c.must(c.via.API.CreateCSIVolume(ctx, spec, w))
			c.waitFor("", "pg", api.VolumeFailed)
			spec.Secrets["password"] = password
			c.create(spec)

			c.must(c.via.API.RotateKeyring(ctx, w))
			c.restore(c.via, c.backup(c.via))
			c.deploy(volumeUser("web", "pg", 1))
			c.write(c.waitMounted("web"), "rows")
			c.wantOnlyInSecrets(t, unused, flag)

			view := c.waitFor("", "pg", api.VolumeReady)
			v, _, err := c.via.API.CSIVolume(ctx, "pg", api.QueryOptions{})
			c.must(nil, err)
			if v.Secrets != nil || !slices.Equal(v.MountOptions.MountFlags, []string{api.Redacted}) ||
				view.CSI.Sealed != nil || view.CSI.Claims[0].PublishContext != nil {
				t.Errorf("the responses are %+v and %+v", v, view.CSI)
			}
			c.stopAndRelease("web")
			c.must(c.via.API.DeleteVolume(ctx, "pg", false, w))
			c.waitGone("pg")
		})
}

func TestCSIDeletionWithoutATopologyAwaitsTheCreator(t *testing.T) {
	tier.Slow(t, "waits for a node to go down")
	withStorage(t, Options{Servers: 3}, true, nil, func(t *testing.T, c storageCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		c.create(volumeSpec("tmp", oneWriter))
		c.must(c.via.API.DeleteVolume(ctx, "tmp", false, w))
		c.waitGone("tmp")
		if got := c.storage().Count("DeleteVolume"); got != len(c.Nodes) {
			t.Errorf("%d nodes got the deletion", got)
		}

		id := c.create(volumeSpec("pg", oneWriter)).CSI.CreatedOn
		creator := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID() == id })]
		c.via = c.Others(creator)[0]
		taken, err := c.via.API.CreateCSISnapshot(ctx, api.CSISnapshot{SourceVolumeID: "pg"}, w)
		c.must(nil, err)
		creator.Die()
		time.Sleep(2 * time.Minute)

		remains := "may remain on a local disk of node " + creator.Name
		_, err = c.via.API.DeleteCSISnapshot(ctx, taken.Snapshots[0], w)
		wantError(t, err, remains)
		c.must(c.via.API.DeleteVolume(ctx, "pg", false, w))
		time.Sleep(5 * time.Second)
		v, _, err := c.via.API.Volume(ctx, "pg", api.QueryOptions{})
		if err != nil || !strings.Contains(v.Problem, remains) {
			t.Fatalf("the volume is %+v, %v", v, err)
		}

		c.must(c.via.API.DeclareNodeLost(ctx, id, w))
		c.waitGone("pg")
	})
}

func TestCSIDeletionNamesANodeThatStoppedThePlugin(t *testing.T) {
	tier.Slow(t, "runs three servers")
	withStorage(t, Options{Servers: 3}, true, nil, func(t *testing.T, c storageCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		spec := volumeSpec("pg", oneWriter)
		spec.ExternalID = c.create(spec).CSI.ExternalID
		c.must(c.via.API.DeregisterCSIVolume(ctx, "pg", false, w))
		c.waitGone("pg")
		c.must(c.via.API.RegisterCSIVolume(ctx, spec, w))
		c.waitFor("", "pg", api.VolumeReady)
		taken, err := c.via.API.CreateCSISnapshot(ctx, api.CSISnapshot{SourceVolumeID: "pg"}, w)
		c.must(nil, err)

		c.deploy(onNode(storagePlugin("nodes", state.CSIPluginMonolith, nil), c.via))
		time.Sleep(time.Minute)

		want := fmt.Sprintf("storage of %s; plugin disk has no healthy controller on %s, %s,", c.via.Name,
			c.Nodes[0].Name, c.Nodes[1].Name)
		check := func(done *api.WriteResponse, err error) {
			t.Helper()
			if err != nil || !strings.Contains(done.Unconfirmed, want) {
				t.Errorf("got %+v, %v; want %q", done, err, want)
			}
		}
		check(c.via.API.DeleteCSISnapshot(ctx, taken.Snapshots[0], w))
		check(c.via.API.DeleteCSIVolume(ctx, "pg", nil, w))
		c.waitGone("pg")
	})
}
