package state_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// A node keeps the policy that an allocation started with, even once the allocation has the current version.
func TestChangedPolicyOfAPodIsOverridden(t *testing.T) {
	withPolicy := func(from ...string) *statetest.Cluster {
		c := statetest.New(t, statetest.Stateless)
		g := &c.Job.TaskGroups[0]
		g.Pod, g.Networks = &state.Pod{}, []state.Network{{Mode: state.NetworkBridge, AllowFrom: from}}
		return c
	}

	next := withPolicy("none").Job
	snap := withPolicy().After(state.RegisterJob{Job: next})
	got := snap.NetAccess(state.JobKey{Namespace: next.Namespace, ID: next.ID})
	if len(got) != 1 || !reflect.DeepEqual(got[0].Callers, next.TaskGroups[0].Callers(next.Namespace)) {
		t.Errorf("got the overrides %+v", got)
	}
}

func TestKubernetesJobExpiresInAStack(t *testing.T) {
	j := state.Job{Type: state.JobTypeBatch, Stack: "shop", KeepFor: time.Hour, TaskGroups: make([]state.TaskGroup, 1)}
	for _, pod := range []*state.Pod{nil, {}} {
		j.TaskGroups[0].Pod = pod
		if got, want := j.KeptByStack() || j.Stays(), pod == nil; got != want {
			t.Errorf("pod block %v: kept is %t, want %t", pod, got, want)
		}
	}
}

func TestPodChecksumIgnoresConfinement(t *testing.T) {
	c := statetest.New(t)
	want := c.Job.PodChecksum(&c.Job.TaskGroups[0])
	statetest.Request(func(r *state.VolumeRequest) { r.Create = true })(c)
	if got := c.Job.PodChecksum(&c.Job.TaskGroups[0]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
