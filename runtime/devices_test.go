package runtime_test

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestDeviceInstancesOfATask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.Devices = gpus }
		h.reopen()
		a, z := task("a", nil), task("z", nil)
		a.Resources.Devices = []state.RequestedDevice{{Name: "gpu", Count: 1}}
		z.Resources.Devices = []state.RequestedDevice{{Name: "vhost-net", Count: 1}}
		as := service(a, z)
		as.Alloc.Resources.Devices = []state.AllocDevice{
			{Vendor: "nvidia", Type: "gpu", Name: "t4", IDs: []string{"GPU-2"}},
			{Vendor: "linux", Type: "vhost-net", Name: "vhost-net", IDs: []string{"/dev/vhost-net"}},
		}
		h.run(as)

		for name, want := range map[string]string{
			"a": "[{nvidia gpu GPU-1 [/dev/nvidia0] false} {nvidia gpu GPU-2 [/dev/nvidia1] true}]", "z": "[]",
		} {
			spec, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: name})
			if got := fmt.Sprint(spec.DeviceInstances); got != want {
				t.Errorf("task %s has %s, want %s", name, got, want)
			}
		}
	})
}
