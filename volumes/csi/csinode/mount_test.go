package csinode

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/volumes/csi"
)

func TestPluginNamesStayInsideTheDirectory(t *testing.T) {
	for _, key := range []pluginKey{{"..", "disk"}, {"default", "../other"}} {
		runNode(t, nil, func(n *testNode) {
			mount := *n.claim.Mount
			mount.PluginNamespace, mount.PluginID = key.Namespace, key.ID
			n.setClaim(Claim{Mount: &mount})

			n.runConsumer("a")
			n.await("a", failed, "invalid CSI plugin")
		})
	}
}

func TestUnrecordedMountIsNotMade(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		must(0, os.WriteFile(n.m.recordsDir(), nil, 0o600))

		n.runConsumer("a")
		n.await("a", "record the mount")
		n.wantCalls("")
	})
}

func TestUnmountAffectsOnlyItsVolumeAndPlugin(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")

		must(0, n.m.Unmount(n.t.Context(), runtime.VolumeUse{AllocID: "a", Key: "default/other"}))
		must(0, n.m.UnmountAll(n.t.Context(), runtime.PluginTask{}))
		n.wantCalls("Stage Publish")
	})
}

func TestLostMountIsRepairedForItsAllocationOnly(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.runConsumer("b")
		must(0, n.host.Write(n.path("a"), "data"))
		must(0, n.host.Unmount(n.t.Context(), n.path("a")))
		n.inject(csiplugin.Fault{Method: "NodePublishVolume", Skip: true, Times: 1})

		must(n.m.Mount(n.t.Context(), runtime.VolumeUse{AllocID: "a", Key: volumeKey}))
		n.wantData("a", "data")
		n.wantCalls("Stage Publish Publish Publish Unpublish Publish")
	})
}

func TestReplacedVolumeIsNotMountedInPlaceOfTheOldOne(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		mount := *n.claim.Mount
		mount.UID = "other"
		n.setClaim(Claim{Mount: &mount})

		must(0, n.host.Unmount(n.t.Context(), n.path("a")))
		time.Sleep(time.Minute)
		n.wantCalls("Stage Publish")
	})
}

func TestLateCheckDoesNotMountAReleasedVolume(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		use := n.m.Uses()[0]
		seen := n.m.recordsOf(use)[0]
		n.stopAllocs("a")
		n.await("a", complete)

		must(0, n.m.refresh(n.t.Context(), seen, use, true))
		n.wantReleased()
	})
}

func TestLateCheckDoesNotUnmountAVolumeThatIsUsedAgain(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		use := n.m.Uses()[0]
		seen := n.m.recordsOf(use)[0].clone()
		seen.update("a", func(t *target) { t.Abandoned = true })

		n.m.checkAbandoned(n.t.Context(), seen, use, true)
		n.wantData("a", "")
	})
}

func TestAbandoningKeepsTheStagingMountOfOthers(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.runConsumer("b")
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Code: codes.Internal})
		n.released.Store(true)

		n.stopAllocs("a")
		n.await("a", complete, "the node has unmounted it")
		if got := must(n.host.Mounts("")); len(got) != 2 {
			n.t.Errorf("the mounts are %v, want the staging mount and that of b", got)
		}
	})
}

func TestCallWithALostResponseIsUndone(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.inject(csiplugin.Fault{Method: "NodeStageVolume", Code: codes.Unavailable})
		n.runConsumer("a")

		n.stopAllocs("a")
		n.await("a", complete)
		n.wantCalls("Unstage")
	})
}

func TestFailedUnstageIsRepeatedEvenWithoutAMount(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.inject(csiplugin.Fault{Method: "NodeUnstageVolume", Code: codes.Internal, After: true})

		n.stopAllocs("a")
		n.await("a", "cannot unmount")
	})
}

func TestDamagedRecordsAreIgnored(t *testing.T) {
	for text, want := range map[string]int{`{"Name":"v"}`: 1, `{"Name":"other"}`: 0, `{"Name":"v","Staged":1}`: 0} {
		m := &Manager{cfg: Config{Dir: t.TempDir()}, log: hclog.NewNullLogger(), volumes: map[string]*volume{}}
		must(0, os.Mkdir(m.recordsDir(), 0o700))
		must(0, os.WriteFile(filepath.Join(m.recordsDir(), "v.json"), []byte(text), 0o600))

		if err := m.load(); err != nil || len(m.volumes) != want {
			t.Errorf("%s: loaded %v, %v", text, m.volumes, err)
		}
	}
}

func TestVolumesAreNotMountedInTheSocketDirectory(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		p := n.runner.Plugins()[0]
		p.ID.AllocID, p.Config.StagePublishBaseDir = "p2", p.Config.MountDir+"/"
		if err := n.m.Prepare(p, &runtime.TaskSpec{}); !errors.Is(err, runtime.ErrNotRetryable) {
			n.t.Errorf("got %v, want ErrNotRetryable", err)
		}
	})
}

// slowHost is a machine whose file systems do not respond.
type slowHost struct{ csi.Host }

func (slowHost) Check(context.Context, string) error { return context.DeadlineExceeded }

func TestUnresponsiveMountIsNotPublishedAgain(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		v := n.m.recordsOf(n.m.Uses()[0])[0].clone()
		op := operation{m: n.m, v: v, plugin: must(n.m.awaitNodePlugin(n.t.Context(), v.Plugin, false))}
		n.stop()
		n.m.cfg.Host = slowHost{n.host}

		if err := op.mount(n.t.Context(), "a", n.claim.Mount); err == nil || v.Targets["a"].Broken {
			n.t.Errorf("got %v, and the target %+v", err, v.Targets["a"])
		}
		n.wantCalls("Stage Publish")
	})
}

func TestRunningPluginKeepsItsSocketDirectory(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.m.removeSocketDirs()
		if _, err := os.Stat(n.m.socketDir(task("p1"))); err != nil {
			n.t.Error(err)
		}
	})
}

func TestSuccessWithoutUnmountKeepsTheAllocation(t *testing.T) {
	runNode(t, nil, func(n *testNode) {
		n.runConsumer("a")
		n.inject(csiplugin.Fault{Method: "NodeUnpublishVolume", Skip: true})

		n.stopAllocs("a")
		n.await("a", "cannot unmount", "reported success")
	})
}

func TestMountsOfAnEarlierBootAreNotVerified(t *testing.T) {
	for boot, want := range map[string]bool{"this": true, "earlier": false} {
		m := &Manager{cfg: Config{Dir: t.TempDir(), BootID: "this"}, volumes: map[string]*volume{}}
		must(0, m.save(&volume{Name: "v", BootID: boot, Targets: map[string]target{"a": {Verified: true}}}))

		must(0, m.load())
		if got := m.volumes["v"].Targets["a"].Verified; got != want {
			t.Errorf("%s boot: verified = %t", boot, got)
		}
	}
}
