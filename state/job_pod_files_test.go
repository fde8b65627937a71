package state

import "testing"

func TestFileFeature(t *testing.T) {
	for _, tt := range []struct {
		task  Task
		gated bool
	}{
		{Task{Config: map[string]any{"memory_hard_limit": -1.0}}, true},
		{Task{Config: map[string]any{"memory_hard_limit": 64.0, "volumes": []any{"/local:/local/a"}}}, false},
		{Task{Config: map[string]any{"volumes": []any{"local/a:/secrets/:ro"}}}, true},
		{Task{Config: map[string]any{"mount": []any{map[string]any{"target": "/alloc"}}}}, true},
		{Task{Config: map[string]any{"mount_task_dirs": false}}, true},
		{Task{Config: map[string]any{"mount": map[string]any{"tmpfs_options": map[string]any{"exec": true}}}}, true},
		{Task{VolumeMounts: []VolumeMount{{Destination: "local"}}}, true},
		{Task{Templates: []Template{{EmbeddedTmpl: `{{ droverSecretEnv "a" true "b" }}`}}}, true},
	} {
		tt.task.Driver = "docker"
		if got := tt.task.fileFeature(); (got != "") != tt.gated {
			t.Errorf("%+v: got %q", tt.task, got)
		}
	}
}
