package state

import (
	"strings"
	"testing"
)

func TestPodRuntimeIsValidated(t *testing.T) {
	volume := PodVolume{Name: "a", Type: PodVolumeMemory}
	for want, p := range map[string]Pod{
		"pod.restart_policy":   {RestartPolicy: "always"},
		"pod.fs_group_change":  {FSGroupChange: "never"},
		"pod.termination_logs": {TerminationLogs: map[string]string{"a": "/a/../b"}},
		"pod.volume.type":      {Volumes: []PodVolume{{Name: "a"}}},
		"only ASCII letters":   {Volumes: []PodVolume{{Name: "../a", Type: PodVolumeMemory}}},
		"two volumes":          {Volumes: []PodVolume{volume, volume}},
	} {
		j := testJob("a", 1)
		group(j).Pod = &p
		if err := j.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
