package hostcdi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/runtime"
)

// file returns a CDI file. An entry is a name followed by the numbers of its device nodes, and sets ENTRY_<name>.
func file(kind, common string, entries ...string) string {
	text := fmt.Sprintf("cdiVersion: 0.5.0\nkind: %s\ncontainerEdits: {%s}\ndevices:\n", kind, common)
	for _, entry := range entries {
		words := strings.Fields(entry)
		var nodes []string
		for _, n := range words[1:] {
			nodes = append(nodes, fmt.Sprintf("{path: /dev/nvidia%s, type: c, major: 195, minor: %[1]s}", n))
		}
		text += fmt.Sprintf("- {name: %q, containerEdits: {env: [%q], deviceNodes: [%s]}}\n", words[0],
			"ENTRY_"+words[0]+"=1", strings.Join(nodes, ", "))
	}
	return text
}

// taskWith returns a task on a node that has the GPUs GPU-0 and GPU-1.
func taskWith(assigned ...int) (task runtime.TaskSpec) {
	for i := range 2 {
		in := runtime.DeviceInstance{Vendor: "nvidia", Type: "gpu", ID: fmt.Sprint("GPU-", i),
			Paths: []string{fmt.Sprint("/dev/nvidia", i)}, Assigned: slices.Contains(assigned, i)}
		task.DeviceInstances = append(task.DeviceInstances, in)
		if in.Assigned {
			task.Devices = append(task.Devices, runtime.DeviceNode{Path: in.Paths[0]})
		}
	}
	return task
}

// edit returns the spec of a task on a node with the given files.
func edit(t *testing.T, task runtime.TaskSpec, files ...string) (s *oci.Spec, warning string, err error) {
	t.Helper()
	dir := t.TempDir()
	for i, text := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".yaml")), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	edits, err := Resolve([]string{dir}, task, func(text string) { warning = text })
	if err != nil {
		return nil, warning, err
	}

	s = &oci.Spec{Process: &specs.Process{}, Linux: &specs.Linux{}}
	return s, warning, oci.ApplyOpts(t.Context(), nil, nil, s, edits.WithMounts, edits.WithRest)
}

func TestEntryOfDevice(t *testing.T) {
	const kind = "nvidia.com/gpu"
	good := file(kind, "", "0 1", "1 0")
	for name, c := range map[string]struct {
		files               []string
		entry, warning, err string
	}{
		"by name":            {files: []string{file(kind, "", "0 0", "GPU-0 0", "all 0 1")}, entry: "GPU-0"},
		"by node":            {files: []string{good}, entry: "1"},
		"not a partition":    {files: []string{file(kind, "", "0:0 0 9", "1 0")}, entry: "1"},
		"other vendor":       {files: []string{file("example.com/card", "", "x 0")}, entry: "x"},
		"another's addition": {files: []string{file("example.com/card", "", "x 0 9")}, warning: generateCommand},
		"only all":           {files: []string{file(kind, "", "all 0 9")}, warning: generateCommand},
		"no file":            {warning: generateCommand},
		"unrelated invalid":  {files: []string{"kind: ["}, warning: generateCommand},
		"valid and invalid":  {files: []string{"kind: [nvidia", good}, entry: "1"},
		"invalid":            {files: []string{"kind: [nvidia.com/gpu"}, err: "0.yaml is invalid"},
		"conflict":           {files: []string{good, good}, err: "conflicting device"},
		"renumbered":         {files: []string{file(kind, "", "0 0", "GPU-0 1")}, err: "does not list /dev/nvidia0"},
		"group":              {files: []string{file(kind, "", "both 0 1")}, err: "includes /dev/nvidia1"},
		"common node": {files: []string{file(kind, "deviceNodes: [{path: /dev/nvidia1}]", "0 0")},
			err: "includes /dev/nvidia1"},
		"upgraded driver": {err: "needs /no/libcuda.so.1, which does not exist", files: []string{
			file(kind, "mounts: [{hostPath: /no/libcuda.so.1, containerPath: /a, options: [bind]}]", "0 0")}},
	} {
		t.Run(name, func(t *testing.T) {
			s, warning, err := edit(t, taskWith(0), c.files...)
			if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Fatalf("got error %v, want %q", err, c.err)
			}
			if (warning != "") != (c.warning != "") || !strings.Contains(warning, c.warning) {
				t.Errorf("got warning %q, want %q", warning, c.warning)
			}
			if err != nil {
				return
			}

			got := strings.TrimSuffix(strings.TrimPrefix(strings.Join(s.Process.Env, " "), "ENTRY_"), "=1")
			if got != c.entry {
				t.Errorf("got entry %q, want %q", got, c.entry)
			}
		})
	}
}

func TestCommonEdits(t *testing.T) {
	task := taskWith(0, 1)
	task.Env = map[string]string{"NVIDIA_VISIBLE_DEVICES": "GPU-0,GPU-1"}
	common := "env: [NVIDIA_VISIBLE_DEVICES=void], hooks: [{hookName: createContainer, path: /bin/sh}]"
	s, _, err := edit(t, task, file("nvidia.com/gpu", common, "0 0", "1 1"))
	if err != nil {
		t.Fatal(err)
	}

	if got, want := s.Process.Env, []string{"ENTRY_0=1", "ENTRY_1=1"}; !slices.Equal(got, want) {
		t.Errorf("added %q, want %q", got, want)
	}
	if hooks := s.Hooks.CreateContainer; len(hooks) != 1 || len(hooks[0].Env) == 0 {
		t.Errorf("got hooks %+v, want one that does not inherit the container's environment", hooks)
	}
}

func TestTaskWithoutDevices(t *testing.T) {
	task := runtime.TaskSpec{Env: map[string]string{"NVIDIA_VISIBLE_DEVICES": "all"}}
	s, warning, err := edit(t, task, file("nvidia.com/gpu", "", "0 0", "all 0"), "kind: [nvidia")
	if err != nil || warning != "" || len(s.Process.Env)+len(s.Linux.Devices) > 0 {
		t.Errorf("got %+v, %q, %v", s, warning, err)
	}
}
