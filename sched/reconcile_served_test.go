package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// storyAtLevel returns a story with one node in a cluster at a feature level.
func storyAtLevel(t *testing.T, level int) *story {
	w := newWorld(t, Options{})
	w.store, w.index = state.NewStore(), 0
	w.must(state.InitCluster{ClusterID: "herd", Time: w.now})
	w.must(state.Lead{NodeID: "leader", Time: w.now})
	w.must(state.RaiseLevel{Term: w.term, Level: level, Time: w.now})
	w.node("a")
	return &story{t: t, w: w}
}

// deployShop registers the images of two groups, and waits until the deployment has ended.
func (s *story) deployShop(side, site string) {
	s.w.register(s.job([]string{"shop"}, [][]string{
		{"side", "image=" + side, "update=deadline=10s"}, {"site", "image=" + site, "update=deadline=10s"},
	}))
	s.pass(15 * time.Second)
}

// stableOf returns the number of a group's stable version, or "none".
func (s *story) stableOf(group string) string {
	snap := s.w.snap()
	if v := snap.StableVersion(snap.Job("default", "shop"), group); v != nil {
		return fmt.Sprint(v.Version)
	}
	return "none"
}

// forgetServed leaves the job's versions as releases before 0.7.0 have stored them.
func (s *story) forgetServed() {
	snap := s.w.snap()
	for version := range snap.Job("default", "shop").Version + 1 {
		groups := snap.JobVersion("default", "shop", version).Rollout.Groups
		for name, g := range groups {
			g.Served = false
			groups[name] = g
		}
	}
	s.w.cur = NewCursor(Options{})
}

func TestServedVersionsOfAnOlderLevelAreInferred(t *testing.T) {
	for name, updates := range map[string][]string{"current version": nil, "older version": {"hang"}} {
		t.Run(name, func(t *testing.T) {
			s := storyAtLevel(t, state.MaxLevel)
			s.deployShop("crash", "v1")
			serving := s.w.latest("shop.site[0]")
			for _, image := range updates {
				s.deployShop("crash", image)
			}
			s.forgetServed()
			if got := s.stableOf("site"); got != "none" {
				t.Fatalf("the stable version is %s before the upgrade, want none", got)
			}

			s.w.converge()
			if site, side := s.stableOf("site"), s.stableOf("side"); site != "0" || side != "none" {
				t.Errorf("the stable versions are %s and %s, want 0 and none", site, side)
			}
			if !s.w.snap().Alloc(serving.ID).IsToRun() {
				t.Error("the upgrade has stopped the site")
			}
		})
	}
}

func TestUpgradeBringsNoVersionBackFromBeforeAStop(t *testing.T) {
	s := storyAtLevel(t, feature.ServedVersions-1)
	s.deployShop("v1", "v1")
	s.do("stop", []string{"shop"}, nil)
	s.pass(2 * time.Second)
	s.deployShop("hang", "hang")

	s.w.must(state.RaiseLevel{Term: s.w.term, Level: feature.ServedVersions, Time: s.w.now})
	s.w.converge()
	if got := s.stableOf("site"); got != "none" {
		t.Errorf("the stable version is %s, want none", got)
	}
}

func TestServedVersionSurvivesPruningAndStops(t *testing.T) {
	s := storyAtLevel(t, state.MaxLevel)
	s.deployShop("crash", "v1")
	for i := range 15 {
		s.do("stop", []string{"shop"}, nil)
		s.pass(time.Second)
		s.w.register(s.job([]string{"shop"}, [][]string{
			{"side", "image=gone", "update=deadline=10s"}, {"site", fmt.Sprint("image=gone", i), "update=deadline=10s"},
		}))
		s.pass(time.Second)
		s.do("garbage", nil, nil)
	}

	s.do("stop", []string{"shop"}, nil)
	if got := s.stableOf("site"); got != "0" {
		t.Errorf("the stable version is %s, want 0", got)
	}
}

func TestStopRecordsThatAVersionWorks(t *testing.T) {
	for image, want := range map[string]bool{"v1": true, "gone": false} {
		s := storyAtLevel(t, state.MaxLevel)
		s.w.register(s.job([]string{"shop", "image=" + image, "update=deadline=10s"}, nil))
		s.pass(time.Second)
		s.do("stop", []string{"shop"}, nil)

		if got := s.w.snap().Job("default", "shop").Rollout.Worked; got != want {
			t.Errorf("image %s: Worked = %t, want %t", image, got, want)
		}
	}
}
