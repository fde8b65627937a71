package sched

import (
	"testing"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// TestAgentFilterCoversEveryLevel checks one setting of each level. TestJobFields in package state checks that the
// level's other settings are detected in the same way.
func TestAgentFilterCoversEveryLevel(t *testing.T) {
	groups := map[int]*state.TaskGroup{
		feature.Pods:   {FailOnTimeout: true},
		feature.Docker: {Tasks: []state.Task{{Config: map[string]any{"docker_defaults": true}}}},

		feature.KeepLost:       nil,
		feature.GrowingVolumes: nil,
	}

	for level := feature.Pods; level <= state.MaxLevel; level++ {
		group, listed := groups[level]
		if !listed {
			t.Errorf("list a group with a setting of level %d that nodes read, or nil if there is none", level)
		}
		if group == nil {
			continue
		}

		spec := &groupSpec{job: &state.Job{}, group: group}
		for agent := 1; agent <= state.MaxLevel; agent++ {
			n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: &state.Node{Level: agent}}}}
			rejected := agentFilter{}.rejects(spec, n) != nil
			if want := agent < level; rejected != want {
				t.Errorf("setting of level %d, agent of level %d: rejected = %t, want %t", level, agent, rejected, want)
			}
		}
	}
}

func TestVolumeDefaultsExcludeOlderAgents(t *testing.T) {
	group := &state.TaskGroup{Tasks: []state.Task{{Driver: "docker"}}, Volumes: map[string]state.VolumeRequest{"v": {}}}
	n := &candidateNode{freeNode: freeNode{fleetNode: &fleetNode{node: &state.Node{Level: feature.ImageDefaults - 1}}}}

	for defaults, want := range map[int]bool{0: false, feature.ImageDefaults: true} {
		rejected := agentFilter{}.rejects(&groupSpec{job: &state.Job{Defaults: defaults}, group: group}, n) != nil
		if rejected != want {
			t.Errorf("defaults %d: rejected = %t, want %t", defaults, rejected, want)
		}
	}
}
