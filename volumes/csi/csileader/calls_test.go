package csileader

import (
	"context"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

func TestDeletionReachesEachTopologyOnce(t *testing.T) {
	var capabilities spec.ControllerGetCapabilitiesResponse
	err := prototext.Unmarshal([]byte("capabilities { rpc { type: CREATE_DELETE_VOLUME } }"), &capabilities)
	if err != nil {
		t.Fatal(err)
	}

	var called []string
	l := &loop{Config: Config{Dial: func(task *state.CSIPluginTask) csi.Controller {
		return csi.Controller{Transport: func(_ context.Context, method string, _ []byte) ([]byte, error) {
			if method != spec.Controller_DeleteVolume_FullMethodName {
				return proto.Marshal(&capabilities)
			}
			called = append(called, task.HostName)
			return nil, nil
		}}
	}}}

	for unhealthy, want := range map[string]string{"": "b1 c1", "b1": "b2 c1", "c1": "b1"} {
		p := &state.CSIPlugin{}
		for _, name := range []string{"a1", "a2", "b1", "b2", "c1"} {
			task := state.CSIPluginTask{HostName: name}
			task.Healthy, task.Topology = name != unhealthy, map[string]string{"rack": name[:1]}
			p.Controllers = append(p.Controllers, task)
		}

		called = nil
		err := l.deleteElsewhere(t.Context(), p, &p.Controllers[0], csi.Volume{ID: "v"})
		if strings.Join(called, " ") != want || err != nil {
			t.Errorf("with %q unhealthy: called %v, want %s; error: %v", unhealthy, called, want, err)
		}
	}
}
