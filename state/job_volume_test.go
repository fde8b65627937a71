package state

import (
	"slices"
	"testing"
)

// TestKeptOn checks that only writable volumes that are local to the node are listed.
func TestKeptOn(t *testing.T) {
	g := &TaskGroup{
		Volumes: map[string]VolumeRequest{"a": {Source: "pg"}, "ro": {Source: "pg", ReadOnly: true},
			"nfs": {Source: "nfs"}, "held": {Source: "nfs", Sticky: true},
			"all": {Source: "san",
				AccessMode: "multi-node-multi-writer"}, "each": {Source: "s", PerAlloc: true},
			"idle": {Source: "idle"}},
		Tasks: []Task{{Driver: "docker", Config: map[string]any{
			"mount": []any{map[string]any{"type": "volume", "source": "db"},
				map[string]any{"type": "bind", "source": "b"},
				map[string]any{"source": "seen", "readonly": true}},
			"mounts": map[string]any{"source": "more"},
		}}, {Driver: "exec", Config: map[string]any{"mounts": []any{map[string]any{"source": "none"}}}}},
	}
	for _, name := range []string{"a", "ro", "nfs", "held", "all", "each"} {
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts, VolumeMount{Volume: name})
	}
	n := &Node{HostVolumes: map[string]HostVolume{"pg": {}, "nfs": {Shared: true}, "san": {}, "s[2]": {}, "idle": {}}}
	want := []string{"pg", "s[2]", "nfs", "db", "more"}
	if got := g.KeptOn(n, 2); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInlineShareIsHostAccessAndNotAVolume(t *testing.T) {
	options := []any{map[string]any{"type": "cifs", "device": "//nas/a", "o": "password=hunter2"}}
	mount := map[string]any{"source": "data", "target": "/a",
		"volume_options": []any{map[string]any{"driver_config": map[string]any{"options": options}}}}
	g := &TaskGroup{Tasks: []Task{{Driver: "docker", Config: map[string]any{"mount": []any{mount}}}}}
	uses := g.Tasks[0].hostAccess(MaxLevel)
	if got, want := uses, []string{"mount.volume_options.driver_config"}; !slices.Equal(got, want) {
		t.Errorf("host access: got %q, want %q", got, want)
	}
	if got := append(new(Job).VolumeRequests(g), g.VolumeRequests()...); len(got) > 0 || !groupNeedsLevel4(*g) {
		t.Errorf("the group requests %+v, or does not need level 4", got)
	}
}
