package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// csiScenario is a server whose root mount is private, and a worker whose root mount is shared, as under systemd.
type csiScenario struct {
	bed            *testbed.Testbed
	server, worker *testbed.Node
	plugin         *testbed.CSIPlugin
	image          string
}

func TestCSI(t *testing.T) {
	t.Parallel()
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd,
		Config: testbed.CSIConfig, Prepare: shareWorkerMounts})
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skip("requires loop devices:", err)
	}
	plugin, err := testbed.NewCSIPlugin(bed.Dir)
	must(t, err)
	s := &csiScenario{bed: bed, server: bed.Nodes[0], worker: bed.Nodes[1], plugin: plugin, image: helloImage(t)}
	runSteps(t, []step{
		{"a volume of a monolith follows its job", func(t *testing.T) {
			s.runPlugin(t, "mono", "monolith", "system")
			s.writeAndMove(t, "mono", "db")
		}},
		{"restarts of the agent and the plugin leave the task running", s.restart},
		{"a reboot mounts the volume again", s.reboot},
		{"expansion and snapshots preserve data", s.expandAndRestore},
		{"a plugin that does not mount fails the task", s.falseSuccess},
		{"a volume of a split plugin follows its job", func(t *testing.T) {
			s.runPlugin(t, "split", "controller", "service")
			s.runPlugin(t, "split", "node", "system")
			s.writeAndMove(t, "split", "logs")
		}},
		{"deleting leaves nothing behind", s.deleteAll},
	})
}

func shareWorkerMounts(n *testbed.Node) error {
	if n.Server {
		return nil
	}
	_, err := n.Run(context.Background(), "mount", "--make-rshared", "/")
	return err
}

func (s *csiScenario) runPlugin(t *testing.T, id, mode, jobType string) {
	t.Helper()
	command(t, s.server, 0, "job", "run", jobFile(t, fmt.Sprintf(`job "%s-%s" {
  type = %q
  group "g" {
    update { min_healthy_time = "100ms" }
    task "plugin" {
      %s
      csi_plugin {
        id        = %[1]q
        type      = %[2]q
        mount_dir = "/csi"
      }
    }
  }
}`, id, mode, jobType, s.plugin.Task(fmt.Sprintf("CSI_MODE = %q\nCSI_PASSWORD = \"opensesame\"", mode)))))
}

// createVolume creates or expands a volume. It has XFS, which can be expanded without CAP_SYS_RESOURCE.
func (s *csiScenario) createVolume(t *testing.T, plugin, name string, mib int64, snapshotID string) {
	t.Helper()
	v := api.CSIVolume{
		ID: name, Name: name, PluginID: plugin, RequestedCapacityMin: mib << 20, SnapshotID: snapshotID,
		RequestedCapabilities: []api.CSICapability{{AccessMode: "single-node-writer"}},
		MountOptions:          &state.CSIMountOptions{FSType: "xfs"},
		Secrets:               map[string]string{"password": "opensesame"},
	}
	eventually(t, 20*time.Second, "create "+name, func(ctx context.Context) error { // the plugin may be starting
		_, err := s.server.API.CreateCSIVolume(ctx, v, api.WriteOptions{})
		return err
	})
}

// run submits a job that is named after its volume.
func (s *csiScenario) run(t *testing.T, volume string, on *testbed.Node, group string) {
	t.Helper()
	job := helloJob{ID: volume, Count: 1, Image: s.image, Node: on.Name, Group: group + fmt.Sprintf(`volume "v" {
  type            = "csi"
  source          = %q
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}`, volume), Task: "volume_mount {\n volume = \"v\"\n destination = \"/data\"\n}"}
	command(t, s.server, 0, "job", "run", "--detach", job.file(t))
}

// dataFile waits for a job's task on a node, and returns the path of a file in the volume as that task sees it.
func (s *csiScenario) dataFile(t *testing.T, job string, on *testbed.Node) (path string) {
	t.Helper()
	eventually(t, 30*time.Second, job+" runs on "+on.Name, func(ctx context.Context) error {
		for _, p := range testbed.Named(on.Processes(), "hello") {
			if p.Getenv("DROVER_JOB_ID") == job {
				path = fmt.Sprintf("/proc/%d/root/data/file", p.PID)
				return nil
			}
		}
		allocs, err := allocations(ctx, s.server, job)
		for _, a := range allocs {
			err = errors.Join(err, errors.New(events(a)))
		}
		return errors.Join(errors.New("no process"), err)
	})
	return path
}

func writeSynced(t *testing.T, path, text string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o644)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	must(t, err)
}

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Fatalf("the task reads %q, %v; want %q", got, err, want)
	}
}

func (s *csiScenario) writeAndMove(t *testing.T, plugin, volume string) {
	s.createVolume(t, plugin, volume, 300, "")
	s.run(t, volume, s.server, "")
	writeSynced(t, s.dataFile(t, volume, s.server), "first")
	s.run(t, volume, s.worker, "")
	wantContent(t, s.dataFile(t, volume, s.worker), "first")
}

func (s *csiScenario) restart(t *testing.T) {
	before := s.dataFile(t, "db", s.worker)
	must(t, errors.Join(s.worker.KillAgent(t.Context()), s.worker.StartAgent()))
	eventually(t, 20*time.Second, "restart the plugin", func(ctx context.Context) error {
		allocs, err := runningAllocs(ctx, s.server, "mono-monolith")
		for id, a := range allocs {
			if a.NodeName == s.worker.Name {
				_, err = s.server.Drover(ctx, "alloc", "restart", id)
				return err
			}
		}
		return errors.Join(errors.New("no allocation on the worker"), err)
	})
	wantContent(t, before, "first")
	if copies, _ := filepath.Glob(s.worker.Path(s.worker.Dir +
		"/data/client/allocs/*/plugin/local/csi/*")); copies != nil {
		t.Errorf("the plugin's mounts have propagated into its allocation directory: %v", copies)
	}
}

func (s *csiScenario) reboot(t *testing.T) {
	n := s.worker
	powerCycle := func() {
		must(t, errors.Join(n.PowerOff(), n.Boot(), shareWorkerMounts(n), n.StartAgent()))
		wantContent(t, s.dataFile(t, "db", n), "first")
	}
	powerCycle()
	if out, err := n.Run(t.Context(), s.bed.Drover, "agent", "shutdown", "--data-dir", n.Dir+"/data"); err != nil {
		t.Fatal(err, out)
	}
	if err := s.unmounted(n); err != nil {
		t.Error("after an orderly shutdown:", err)
	}
	powerCycle()
}

func (s *csiScenario) state(t *testing.T) *csiplugin.State {
	t.Helper()
	st, err := s.plugin.Storage.State()
	must(t, err)
	return st
}

func (s *csiScenario) expandAndRestore(t *testing.T) {
	file := s.dataFile(t, "db", s.worker)
	taken, err := s.server.API.CreateCSISnapshot(t.Context(), api.CSISnapshot{SourceVolumeID: "db", Name: "backup"},
		api.WriteOptions{})
	must(t, err)
	writeSynced(t, file, "second")
	s.createVolume(t, "mono", "db", 500, "")
	s.createVolume(t, "mono", "restored", 300, taken.Snapshots[0].ID)
	s.run(t, "restored", s.server, "")
	wantContent(t, s.dataFile(t, "restored", s.server), "first")
	eventually(t, 40*time.Second, "the file system grows", func(context.Context) error {
		var st syscall.Statfs_t
		if err := syscall.Statfs(file, &st); err != nil || st.Blocks*uint64(st.Bsize) < 400<<20 {
			return fmt.Errorf("it has %d blocks, %w", st.Blocks, err)
		}
		return nil
	})
	wantContent(t, file, "second")
}

func (s *csiScenario) falseSuccess(t *testing.T) {
	s.createVolume(t, "mono", "scratch", 300, "")
	// The plugin then publishes the empty staging directory, so the target is a mount point of the node's own disk.
	must(t, s.plugin.Storage.Inject(csiplugin.Fault{Method: "NodeStageVolume", Skip: true}))
	s.run(t, "scratch", s.worker, noRetries)
	a := waitAllocStatus(t, s.server, "scratch", state.ClientFailed)
	wantOutput(t, events(a), "reported success without mounting")
	if countEvents(a, state.TaskEventStarted) > 0 {
		t.Errorf("the task has started:\n%s", events(a))
	}
	command(t, s.server, 0, "job", "stop", "--purge", "--yes", "scratch")
	must(t, s.plugin.Storage.Inject())
}

// unmounted returns an error if a node has a mount or a directory of a volume.
func (s *csiScenario) unmounted(n *testbed.Node) error {
	mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", n.InitPID()))
	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, n.Dir) && strings.Contains(line, "/mount ") {
			return fmt.Errorf("%s has the mount %s", n.Name, line)
		}
	}
	if left, _ := filepath.Glob(n.Dir + "/data/client/csi/mounts/*/*/*/*"); left != nil {
		return fmt.Errorf("%s has %v", n.Name, left)
	}
	return err
}

func (s *csiScenario) deleteAll(t *testing.T) {
	for _, job := range []string{"db", "restored", "logs"} {
		command(t, s.server, 0, "job", "stop", "--purge", "--yes", job)
	}
	for _, volume := range []string{"db", "restored", "logs", "scratch"} {
		eventually(t, 20*time.Second, "delete "+volume, func(ctx context.Context) error { // it may still be detaching
			_, err := s.server.API.DeleteCSIVolume(ctx, volume, nil, api.WriteOptions{})
			return err
		})
	}
	eventually(t, 20*time.Second, "the storage system is empty", func(context.Context) error {
		if st := s.state(t); len(st.Volumes) > 0 || st.Misuse != nil {
			return fmt.Errorf("volumes %v, misuse %q", slices.Collect(maps.Keys(st.Volumes)), st.Misuse)
		}
		return errors.Join(s.unmounted(s.server), s.unmounted(s.worker))
	})
}
