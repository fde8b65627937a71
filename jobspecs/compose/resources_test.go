package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyGPUsBecomeGPUs(t *testing.T) {
	for device, isGPU := range map[string]bool{
		"{capabilities: [gpu]}": true, "{driver: nvidia, capabilities: [compute]}": true,
		"{capabilities: [tpu]}": false,
	} {
		file := "name: p\nservices:\n  a: {image: a, deploy: {resources: {reservations: {devices: [" + device +
			"]}}}}\n"
		dir := t.TempDir()
		r, err := Convert(t.Context(), Input{Dir: dir, JobDir: dir, Files: []Source{{"compose.yml", []byte(file)}}})
		if err != nil {
			t.Fatal(err)
		}
		noted := strings.Contains(fmt.Sprint(r.Notes), "is not converted")
		if strings.Contains(string(r.Job), `device "nvidia/gpu"`) != isGPU || noted == isGPU {
			t.Errorf("%s:\n%s\n%v", device, r.Job, r.Notes)
		}
	}
}
