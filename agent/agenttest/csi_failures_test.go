package agenttest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func (c storageCluster) waitEvent(job, text string) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		allocs, err := c.Allocs(c.via, job)
		var events []byte
		for _, a := range allocs {
			tasks, _ := json.Marshal(a.TaskStates)
			events = append(events, tasks...)
		}
		if err == nil && !strings.Contains(string(events), text) {
			err = fmt.Errorf("%q is not in %s", text, events)
		}
		return err
	})
}

func (c storageCluster) forceDetach(n *Node) {
	c.t.Helper()
	c.must(c.via.API.DetachCSIVolume(c.t.Context(), "pg", n.Name, true, api.WriteOptions{}))
}

func TestCSIForcedDetachOnLiveNode(t *testing.T) {
	refuses := csiplugin.Fault{Method: "NodeUnstageVolume", Code: codes.Internal}
	for name, test := range map[string]struct {
		fault          csiplugin.Fault
		without, event string
		to             int
	}{
		"refuses":         {fault: refuses, event: "NodeUnstageVolume: Internal"},
		"does not attach": {fault: refuses, event: "NodeUnstageVolume: Internal", without: state.CSICapPublish, to: 1},
		"hangs": {fault: csiplugin.Fault{Method: "NodeUnpublishVolume", Delay: time.Hour},
			event: "DeadlineExceeded", to: 1},
		"gone": {event: "is not running on this node", to: 1},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "refuses" {
				tier.Slow(t, "simulates several minutes")
			}
			env := map[string]string{"CSI_WITHOUT": test.without}
			withStorage(t, Options{Servers: 1, Clients: 1}, false, env, func(t *testing.T, c storageCluster) {
				from, to := c.Nodes[0], c.Nodes[test.to]
				c.create(volumeSpec("pg", oneWriter))
				c.deploy(onNode(volumeUser("db", "pg", 1), from))
				old := c.waitMounted("db")
				c.write(old, "rows")
				_, err := c.via.API.DetachCSIVolume(t.Context(), "pg", from.Name, true, api.WriteOptions{})
				wantError(t, err, "is using the volume")

				c.inject(test.fault)
				if name == "gone" {
					c.deploy(onNode(storagePlugin("nodes", state.CSIPluginNode, env), to))
					c.WaitRunning(c.via, "nodes", 1, time.Minute)
					time.Sleep(5 * time.Second)
				}
				update := onNode(volumeUser("db", "pg", 1), to)
				update.TaskGroups[0].Tasks[0].Env = map[string]string{"VERSION": "2"}
				c.deploy(update)
				c.waitEvent("db", test.event)
				c.waitWhy("db", "drover volume detach --force pg n1")

				c.forceDetach(from)
				c.wantData(c.waitMounted("db", to), "rows")
				if left, _ := from.CSI.Mounts(""); from != to && len(left) > 0 {
					t.Errorf("the volume has moved while it is mounted at %v", left)
				}
				c.waitEvent("db", "was released without its plugin; the node has unmounted it")
				c.inject()
				c.stopAndRelease("db")
			})
		})
	}
}

// TestCSIForcedDetachOfFinishedTask covers an allocation that nobody has ordered to stop.
func TestCSIForcedDetachOfFinishedTask(t *testing.T) {
	withStorage(t, Options{Servers: 1}, true, nil, func(t *testing.T, c storageCluster) {
		c.create(volumeSpec("pg", oneWriter))
		refuses := csiplugin.Fault{Method: "NodeUnstageVolume", Code: codes.Internal}
		c.inject(refuses, csiplugin.Fault{Method: "NodePublishVolume", Code: codes.InvalidArgument, Times: 1})
		c.deploy(volumeUser("db", "pg", 1))
		c.waitEvent("db", "NodePublishVolume: InvalidArgument")
		c.waitEvent("db", "NodeUnstageVolume: Internal")
		c.forceDetach(c.via)
		c.waitMounted("db")
	})
}

func TestCSIForcedDetachWithFailingController(t *testing.T) {
	tier.Slow(t, "simulates several minutes")
	for name, fault := range map[string]csiplugin.Fault{
		"refuses": {Code: codes.Internal}, "hangs": {Code: codes.Internal, Delay: 110 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			o := Options{Servers: 1, Clients: 2, Config: shortGrace}
			withStorage(t, o, false, nil, func(t *testing.T, c storageCluster) {
				c.create(volumeSpec("pg", oneWriter))
				c.deploy(onNode(volumeUser("db", "pg", 1), c.Nodes[1]))
				c.write(c.waitMounted("db"), "rows")
				fault.Method = "ControllerUnpublishVolume"
				c.inject(fault)
				c.Nodes[1].Die()
				c.deploy(onNode(volumeUser("db", "pg", 1), c.via))
				c.waitWhy("db", "drover volume detach --force pg n2")

				c.forceDetach(c.Nodes[1])
				c.waitEvent("db", "ControllerPublishVolume: FailedPrecondition")
				if v := c.waitFor("", "pg", api.VolumeReady); len(v.CSI.Abandoned) != 1 {
					t.Fatalf("the abandoned claims are %+v", v.CSI.Abandoned)
				}
				c.inject()
				c.wantData(c.waitMounted("db", c.via), "rows")
				if v := c.waitFor("", "pg", api.VolumeReady); len(v.CSI.Abandoned) > 0 {
					t.Errorf("the abandoned claims %+v remain", v.CSI.Abandoned)
				}
			})
		})
	}
}

func TestCSIAbandonedClaimEnds(t *testing.T) {
	withStorage(t, Options{Servers: 1}, true, nil, func(t *testing.T, c storageCluster) {
		c.create(volumeSpec("pg", oneWriter))
		c.inject(csiplugin.Fault{Method: "ControllerUnpublishVolume", Code: codes.Internal})
		run := func() {
			c.deploy(volumeUser("db", "pg", 1))
			c.waitMounted("db")
		}
		run()
		for _, end := range []func(){run, func() { c.forceDetach(c.via) }} {
			c.must(c.via.API.StopJob(t.Context(), "db", true, api.WriteOptions{}))
			c.waitWhy("db", "volume cannot be detached")
			c.forceDetach(c.via)
			c.waitWhy("db", "volume may still be attached to node n1")
			end()
			if v := c.waitFor("", "pg", api.VolumeReady); len(v.CSI.Abandoned) > 0 {
				t.Fatalf("the abandoned claims %+v remain", v.CSI.Abandoned)
			}
		}
	})
}

func volumeIn(id, zone string) api.CSIVolume {
	spec := volumeSpec(id, oneWriter)
	spec.RequestedTopologies = &api.CSITopologyRequest{
		Required: []state.CSITopology{{Segments: map[string]string{"zone": zone}}}}
	return spec
}

func TestCSILocalVolumes(t *testing.T) {
	env := map[string]string{"CSI_ZONE": "${node.unique.name}", "CSI_LOCAL": "1"}
	withStorage(t, Options{Servers: 1, Clients: 2}, true, env, func(t *testing.T, c storageCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		snapshots := map[string]api.CSISnapshot{}
		for _, n := range c.Nodes {
			c.create(volumeIn(n.Name, n.Name))
			taken, err := c.via.API.CreateCSISnapshot(ctx, api.CSISnapshot{SourceVolumeID: n.Name}, w)
			c.must(nil, err)
			snapshots[n.Name] = taken.Snapshots[0]
			clone, restored := volumeSpec(n.Name+"-clone", oneWriter), volumeSpec(n.Name+"-restored", oneWriter)
			clone.CloneID, restored.SnapshotID = n.Name, taken.Snapshots[0].ID
			c.create(clone)
			c.create(restored)
		}
		page := api.QueryOptions{PerPage: 2}
		for _, want := range []int{2, 1} {
			list, err := c.via.API.CSISnapshots(ctx, api.CSISnapshot{PluginID: "disk"}, page)
			if err != nil || len(list.Snapshots) != want {
				t.Fatalf("the snapshots are %+v, %v; want %d", list, err, want)
			}
			page.NextToken = list.NextToken
		}

		c.Nodes[1].Die()
		c.must(c.via.API.CreateCSIVolume(ctx, volumeIn("late", "n2"), w))
		c.must(c.via.API.DeleteVolume(ctx, "n2", false, w))
		larger := volumeSpec("n2-clone", oneWriter)
		larger.CloneID, larger.RequestedCapacityMin = "n2", 128<<20
		c.must(c.via.API.CreateCSIVolume(ctx, larger, w))
		c.waitWhy("nodes", "no healthy task in the topology zone=n2")
		c.waitFor("", "n2", api.VolumeDeleting)
		_, err := c.via.API.DeleteCSISnapshot(ctx, snapshots["n2"], w)
		wantError(t, err, "no healthy task")

		c.Nodes[1].Restart()
		c.waitGone("n2")
		c.waitFor("", "late", api.VolumeReady)
		if v := c.waitFor("", "n2-clone", api.VolumeReady); v.Capacity != 128<<20 {
			t.Errorf("the capacity is %d: %s", v.Capacity, v.Problem)
		}
		for _, s := range snapshots {
			c.must(c.via.API.DeleteCSISnapshot(ctx, s, w))
		}
		if st := c.storage(); len(st.Snapshots) != 0 || len(st.Volumes) != 9 {
			t.Errorf("%d snapshots and %d volumes remain, want 0 and 9", len(st.Snapshots), len(st.Volumes))
		}
	})
}

func TestCSIUnmetRequirements(t *testing.T) {
	env := map[string]string{"CSI_ZONE": "a", "CSI_LOCAL": "1"}
	withStorage(t, Options{Servers: 1}, false, env, func(t *testing.T, c storageCluster) {
		spec := volumeIn("pg", "b")
		c.must(c.via.API.CreateCSIVolume(t.Context(), spec, api.WriteOptions{}))
		c.waitFor("", "pg", api.VolumeFailed)
		c.waitWhy("nodes", "a volume in zone=a, outside the required topology")

		spec.GID = 70
		_, err := c.via.API.CreateCSIVolume(t.Context(), spec, api.WriteOptions{})
		wantError(t, err, "VOLUME_MOUNT_GROUP")
	})
}

func TestCSIUsageAndGroup(t *testing.T) {
	env := map[string]string{"CSI_EXTRAS": "1"}
	withStorage(t, Options{Servers: 1}, true, env, func(t *testing.T, c storageCluster) {
		spec := volumeSpec("pg", oneWriter)
		spec.GID = 70
		id := c.create(spec).CSI.ExternalID
		c.deploy(volumeUser("db", "pg", 1))
		m := c.waitMounted("db")
		if got := c.storage().Volumes[id].Group; got != "70" {
			t.Errorf("the mount group is %q", got)
		}

		c.write(m, strings.Repeat("x", 91))
		c.waitWhy("db", "at least 90% of its space")
		c.write(m, "rows")
		c.Eventually(2*time.Minute, func() error {
			u := c.waitFor("", "pg", api.VolumeReady).Usage
			if u == nil || u.UsedBytes != 4 || strings.Contains(c.why("db"), "VolumeImpaired") {
				return fmt.Errorf("the usage is %+v, or the condition remains", u)
			}
			return nil
		})
	})
}
