package csinode

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/volumes/csi"
)

const (
	running  = "status running"
	complete = "status complete"
	failed   = "status failed"
)

func TestStageOncePublishPerAllocation(t *testing.T) {
	for without, calls := range map[string]string{
		"":           "Stage Publish Publish Unpublish Unpublish Unstage",
		csi.CapStage: "Publish Publish Unpublish Unpublish",
	} {
		runNode(t, map[string]string{"CSI_WITHOUT": without}, func(n *testNode) {
			n.runConsumer("a")
			n.runConsumer("b")
			must(0, n.host.Write(n.path("a"), "shared"))
			record := must(os.ReadFile(filepath.Join(n.m.recordsDir(), volumeName(volumeKey, "uid")+".json")))
			if strings.Contains(string(record), password) {
				n.t.Errorf("the record contains a secret: %s", record)
			}
			n.stopAllocs("a")
			n.await("a", complete)
			n.wantData("b", "shared")
			n.stopAllocs("b")
			n.await("b", complete)
			n.wantCalls(calls)
			n.wantReleased()
		})
	}
}

func TestPaths(t *testing.T) {
	long := strings.Repeat("n", 128)
	a, b := volume{Name: volumeName(long+"1/db", "uid")}, volume{Name: volumeName(long+"2/db", "uid")}
	if path := filepath.Join("/local/csi", a.targetPath(strings.Repeat("0", 36))); len(path) > 128 || a.Name == b.Name {
		t.Errorf("target %s, other volume %s", path, b.Name)
	}
}

func TestSuccessWithoutMountFailsTheTask(t *testing.T) {
	for _, method := range []string{"NodeStageVolume", "NodePublishVolume"} {
		runNode(t, nil, func(n *testNode) {
			n.inject(csiplugin.Fault{Method: method, Skip: true})
			n.runConsumer("a")
			n.await("a", failed, "reported success without mounting")
			n.wantStarts("a", 0)
			n.wantReleased()
		})
	}
}

func TestMountAppearsAfterTheResponse(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.inject(csiplugin.Fault{Method: "NodePublishVolume", Skip: true, Times: 1})
		n.runConsumer("a")
		p := must(n.m.awaitNodePlugin(n.t.Context(), pluginKey{"default", "disk"}, false))
		daemon := operation{v: &volume{Name: volumeName(volumeKey, "uid")}, plugin: p}
		must(0, p.Publish(n.t.Context(), daemon.request("a", n.claim.Mount)))
		n.await("a", running)
		n.wantCalls("Stage Publish Publish")
	})
}

// TestFaults fails each call once in each way, with and without a restart of the agent in the middle.
func TestFaults(t *testing.T) {
	for _, method := range []string{"NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume",
		"NodeUnstageVolume"} {
		for name, fault := range map[string]csiplugin.Fault{
			"error": {Code: codes.Internal}, "lost response": {Code: codes.Unavailable, After: true},
			"no effect": {Skip: true}, "slow": {Delay: 3 * time.Minute}, "restart": {Delay: 20 * time.Second},
		} {
			t.Run(method+" "+name, func(t *testing.T) {
				runNode(t, nil, func(n *testNode) {
					restart := func() {
						if name == "restart" {
							time.Sleep(10 * time.Second)
							n.stop()
							n.start()
						}
					}
					fault.Method, fault.Times = method, 1
					n.inject(fault)
					n.runConsumer("a")
					restart()
					n.await("a", running)
					must(0, n.host.Write(n.path("a"), "data"))
					n.stopAllocs("a")
					restart()
					n.await("a", complete)
					n.wantStarts("a", 1)
					n.wantReleased()
				})
			})
		}
	}
}

func TestStopDuringSlowPublish(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.inject(csiplugin.Fault{Method: "NodePublishVolume", Delay: time.Minute})
		n.runConsumer("a")
		n.stopAllocs("a")
		n.await("a", complete)
		n.wantCalls("Stage Publish Unpublish Unstage")
		n.wantReleased()
	})
}

func TestRejectedStageNeedsNoUnstage(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.inject(csiplugin.Fault{Method: "NodeStageVolume", Code: codes.InvalidArgument},
			csiplugin.Fault{Method: "NodeUnstageVolume", Code: codes.Internal})
		n.runConsumer("a")
		n.await("a", failed, "NodeStageVolume: InvalidArgument")
		n.wantReleased()
	})
}

func TestPluginForgotTheVolume(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Code: codes.NotFound},
			csiplugin.Fault{Method: "NodeUnstageVolume", Code: codes.NotFound})
		n.stopAllocs("a")
		n.await("a", complete)
		n.wantReleased()
	})
}

func TestRestartAndReboot(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		must(0, n.host.Write(n.path("a"), "data"))
		n.stop()
		n.start()
		if got := n.m.Plugins(); len(got) != 1 || !got[0].Healthy || got[0].NodeID != "n1" {
			n.t.Errorf("first report after a restart: %+v", got)
		}
		claim := n.setClaim(Claim{Waiting: "no servers"})
		must(0, n.machine.Exit(task("a"), runtime.Exit{Code: 1}))
		time.Sleep(time.Minute)
		n.wantStarts("a", 2)
		n.wantCalls("Stage Publish")

		n.powerOff()
		n.start()
		n.await("a", "no servers")
		n.setClaim(claim)
		time.Sleep(time.Minute)
		n.wantStarts("a", 3)
		n.wantData("a", "data")
		n.wantCalls("Stage Publish Unpublish Unstage Stage Publish")

		n.powerOff()
		n.orders = runtime.Orders{Stop: []string{"a", "p1"}}
		n.start()
		n.await("a", complete)
		n.wantReleased()
	})
}

func TestPluginCrash(t *testing.T) {
	for fuse, starts := range map[string]int{"": 1, "1": 2} {
		runNode(t, map[string]string{"CSI_FUSE": fuse}, func(n *testNode) {
			n.runConsumer("a")
			n.runConsumer("b")
			must(0, n.host.Write(n.path("a"), "data"))
			must(0, n.machine.Exit(task("p1"), runtime.Exit{Code: 1}))
			time.Sleep(2 * time.Minute)
			for _, id := range []string{"a", "b"} {
				n.wantStarts(id, starts)
				n.wantData(id, "data")
			}
			n.stopAllocs("a", "b")
			n.await("a", complete)
			n.await("b", complete)
			n.wantReleased()
		})
	}
}

func TestDeadMountWithoutPlugin(t *testing.T) {
	runNode(t, map[string]string{"CSI_FUSE": "1"}, func(n *testNode) {
		n.runConsumer("a")
		n.stopAllocs("p1")
		n.await("a", "stopped working", `CSI plugin "disk" is not running on this node`)
		n.wantStarts("a", 1)
		n.runPlugin("p2", "default", nil)
		time.Sleep(2 * time.Minute)
		n.wantStarts("a", 2)
		n.wantData("a", "")
	})
}

func TestPluginUpdate(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.runPlugin("p2", "default", nil)
		if got := n.m.Plugins(); len(got) != 2 || !got[0].Healthy || !got[1].Healthy {
			n.t.Errorf("plugins: %+v", got)
		}
		n.stopAllocs("p1")
		time.Sleep(time.Second)
		if _, err := os.Stat(n.m.socketDir(task("p1"))); err == nil || len(n.m.Plugins()) != 1 {
			n.t.Errorf("the old plugin remains:\n%s", n.describe("p1"))
		}
		n.stopAllocs("a")
		n.await("a", complete)
		n.wantStarts("a", 1)
		n.wantReleased()
	})
}

func TestPluginOfAnotherNamespaceGetsNoCalls(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.stopAllocs("p1")
		n.runPlugin("p2", "other", nil)
		n.runConsumer("a")
		n.await("a", `CSI plugin "disk" is not running on this node`)
		n.wantCalls("")
	})
}

func TestPluginStopsLast(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.stopAllocs("p1", "a")
		time.Sleep(time.Second)
		if got := n.m.Plugins(); len(got) != 1 || got[0].Healthy {
			n.t.Errorf("a stopping plugin is reported as %+v", got)
		}
		n.await("p1", complete)
		n.wantCalls("Stage Publish Unpublish Unstage")
		n.wantReleased()
	})
}

func TestPluginThatCannotUnmountIsReplaced(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Code: codes.Internal})
		n.stopAllocs("p1", "a")
		n.await("p1", complete)
		n.await("a", "cannot unmount")
		n.inject()
		n.runPlugin("p2", "default", nil)
		n.await("a", complete)
		n.wantReleased()
	})
}

func TestShutdown(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		path := n.path("a")
		n.wg.Go(func() {
			time.Sleep(4 * time.Second)
			if err := n.host.Write(path, "last words"); err != nil {
				n.t.Error(err)
			}
		})
		must(0, n.runner.Shutdown(n.t.Context()))
		n.wantCalls("Stage Publish Unpublish Unstage")
		n.wantReleased()
		n.powerOff()
		n.start()
		time.Sleep(time.Minute)
		n.wantData("a", "last words")
	})
}

func TestHealthTimeout(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.inject(csiplugin.Fault{Method: "Probe", Code: codes.FailedPrecondition})
		n.runPlugin("p2", "other", nil)
		n.await("p2", "not healthy within its health_timeout of 30s: Probe: FailedPrecondition")
		time.Sleep(10 * time.Second)
		n.wantStarts("p1", 1) // it has been healthy
		for _, want := range []bool{false, true} {
			if got := n.m.Plugins(); got[0].Healthy != want || got[1].Healthy != want {
				n.t.Errorf("plugins: %+v, want healthy = %t", got, want)
			}
			n.inject()
			time.Sleep(5 * time.Second)
		}
	})
}

func TestExpansion(t *testing.T) {
	for code, event := range map[codes.Code]string{
		codes.Internal: "was expanded to 32MiB", codes.FailedPrecondition: "cannot expand the file system",
	} {
		runNode(t, nil, func(n *testNode) {
			n.runConsumer("a")
			n.inject(csiplugin.Fault{Method: "NodeExpandVolume", Code: code, Times: 1})
			mount := *n.claim.Mount
			mount.ExpandTo = 32 << 20
			n.setClaim(Claim{Mount: &mount})
			n.await("a", event)
			time.Sleep(5 * time.Minute)
			n.wantStarts("a", 1)
			if got := n.conditions.OnNode(); (len(got) == 0) != (code == codes.Internal) {
				t.Errorf("after an error with code %s, the conditions are %v", code, got)
			}
			if code == codes.Internal {
				n.wantCalls("Stage Publish Expand")
			} else {
				n.wantCalls("Stage Publish") // the specification forbids a retry
			}
		})
	}
}

func TestLostClaimStopsTheTask(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.setClaim(Claim{Refused: "it was detached by force"})
		n.await("a", failed, "detached by force")
		n.wantStarts("a", 1)
		n.wantReleased()
	})
}

// TestControllerCallsKeepTheirOrder checks that the call of a leader that has hung up ends before the next one begins.
func TestControllerCallsKeepTheirOrder(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		c, mount := csi.Controller{Transport: n.m.Controller("p1", "disk")}, n.claim.Mount
		v := csi.Volume{ID: mount.ExternalID, Secrets: mount.Secrets}
		n.inject(csiplugin.Fault{Method: "ControllerPublishVolume", Delay: time.Minute})
		ctx, cancel := context.WithCancel(n.t.Context())
		n.wg.Go(func() { _, _ = c.PublishVolume(ctx, v, "n1", mount.AccessMode) })
		time.Sleep(time.Second)
		cancel()
		must(0, c.UnpublishVolume(n.t.Context(), v, "n1"))
		time.Sleep(2 * time.Minute)
		if got := n.state().Volumes[v.ID].Attached; len(got) > 0 {
			n.t.Errorf("attached to %v", got)
		}
	})
}

func TestPrepare(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		p := n.runner.Plugins()[0]
		p.Driver, p.ID.AllocID = "containerd", "p2"
		if err := n.m.Prepare(p, &runtime.TaskSpec{}); err == nil ||
			!strings.Contains(err.Error(), "privileged = true") {
			n.t.Errorf("unprivileged monolith: %v", err)
		}
		p.Config.Type = "controller"
		var spec runtime.TaskSpec
		if err := n.m.Prepare(p, &spec); err != nil || len(spec.Volumes) != 1 || spec.Volumes[0].Destination != "/csi" {
			n.t.Errorf("an unprivileged controller gets %+v, %v", spec.Volumes, err)
		}
	})
}

func TestRefusedUnpublishAfterReboot(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.powerOff()
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Code: codes.Internal})
		n.start()
		n.await("a", "from before the reboot: NodeUnpublishVolume: Internal")
		time.Sleep(time.Minute)
		n.wantStarts("a", 2)
	})
}

func TestSlowPluginUnpublishesAfterReboot(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.powerOff()
		n.inject(csiplugin.Fault{Method: "Probe", Code: codes.Unavailable})
		n.orders.Stop = []string{"a"}
		n.start()
		n.await("a", complete)
		n.inject()
		time.Sleep(time.Minute)
		n.wantCalls("Stage Publish Unpublish Unstage")
		n.wantReleased()
	})
}

func TestAbandonedMountKeepsItsFiles(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		file := filepath.Join(n.path("a"), "file")
		must(0, os.WriteFile(file, nil, 0o600))
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Code: codes.Internal})
		n.busy.Store(true)
		n.released.Store(true)
		n.stopAllocs("a")
		n.await("a", complete, "it is still mounted")

		n.stop()
		n.orders = runtime.Orders{Run: n.orders.Run[:1], Gone: []string{"a"}}
		n.start()
		n.await("a", "unknown allocation")
		n.runConsumer("b")
		n.await("b", "still mounted for an earlier allocation")
		time.Sleep(time.Minute)
		if got := n.conditions.OnNode(); len(got) != 2 {
			n.t.Errorf("the conditions are %v, want one for each allocation", got)
		}
		must(0, os.Remove(file))

		n.busy.Store(false)
		n.await("b", running)
		n.inject()
		time.Sleep(time.Minute)
		n.wantData("b", "")
		n.wantStarts("b", 1)
		n.stopAllocs("b")
		n.await("b", complete)
		n.wantReleased()
		if got := n.conditions.OnNode(); len(got) > 0 {
			n.t.Errorf("the conditions %v remain", got)
		}
	})
}
