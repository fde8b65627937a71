package poolvolume

import (
	"fmt"
	"testing"
)

func nextStep() Step { return Step{Index: 9, Time: 90, Date: 900} }

// replicated returns a volume in generation 2 with the primary a, and the up-to-date replicas b and c. It needs one.
func replicated() *PoolVolume {
	p := &PoolVolume{Generation: 2, Created: true, Policy: VolumePolicy{Replicas: 1}}
	for _, id := range []string{"a", "b", "c"} {
		status := PoolStatus{Epoch: 1, Generation: 2, Ready: true, Snapshot: "final"}
		p.Members = append(p.Members, PoolMember{NodeID: id, Role: RoleReplica, Epoch: 1, Status: status, AsOf: 100})
	}
	p.Members[0].Role = RolePrimary
	return p
}

// cases lists named changes to a replicated volume by the result that they must have.
type cases map[any]map[string]func(*PoolVolume)

func check(t *testing.T, result func(*PoolVolume) any, all cases) {
	t.Helper()
	for want, changes := range all {
		for name, change := range changes {
			p := replicated()
			if change != nil {
				change(p)
			}
			if got := result(p); got != want {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
	}
}

func moving(phase string, changes ...func(*PoolVolume)) func(*PoolVolume) {
	return func(p *PoolVolume) {
		p.Move = &PoolMove{From: "a", To: "b", Phase: phase}
		for _, change := range changes {
			change(p)
		}
	}
}

func unconfirmed(id string) func(*PoolVolume) { return func(p *PoolVolume) { p.Member(id).Epoch++ } }

func unverified(id string) func(*PoolVolume) {
	return func(p *PoolVolume) { p.Member(id).Status.Ready = false }
}

func withRole(id, role string) func(*PoolVolume) {
	return func(p *PoolVolume) { p.Member(id).Role = role }
}

func TestCurrent(t *testing.T) {
	check(t, func(p *PoolVolume) any { return p.Current(p.Member("b")) }, cases{
		true: {"replica": nil},
		false: {
			"unconfirmed":        unconfirmed("b"),
			"unverified":         unverified("b"),
			"retained":           withRole("b", RoleRetained),
			"missing":            func(p *PoolVolume) { p.Member("b").Status.Missing = true },
			"conflict":           func(p *PoolVolume) { p.Member("b").Status.Conflict = true },
			"earlier generation": func(p *PoolVolume) { p.Generation++ },
			"before a restore":   func(p *PoolVolume) { OutdateCopies(p, nextStep()) },
		},
	})
}

func TestRelease(t *testing.T) {
	release := func(id string, inUse bool) func(*PoolVolume) any {
		return func(p *PoolVolume) any {
			if Release(p, id, inUse, nextStep()) != nil {
				return "refused"
			}
			return p.Member(id).Role
		}
	}

	check(t, release("a", false), cases{"refused": {"primary": nil}})
	check(t, release("d", false), cases{"refused": {"no member": nil}})
	check(t, release("b", true), cases{RoleRetained: {"in use": nil}})
	check(t, release("b", false), cases{
		RoleRemoved: {
			"surplus":           nil,
			"nothing to retain": withRole("b", RoleRetained),
			"needed, but empty": func(p *PoolVolume) { p.Policy.Replicas, p.Member("b").Status.Generation = 2, 0 },
		},
		RoleRetained: {
			"former primary":   func(p *PoolVolume) { p.Member("b").KeepAs = "lost" },
			"own snapshots":    func(p *PoolVolume) { p.Member("b").Status.Keeps = []string{"manual"} },
			"newer data":       func(p *PoolVolume) { p.Member("b").Status.Conflict = true },
			"contents unknown": func(p *PoolVolume) { Assign(p, "b", RoleRetained, nextStep()) },
		},
		"refused": {
			"target of a move":      moving(MoveSyncing),
			"unconfirmed primary":   unconfirmed("a"),
			"last verified replica": unverified("c"),
			"already removed":       withRole("b", RoleRemoved),
		},
	})
}

func TestMoveAdvancesInOrder(t *testing.T) {
	check(t, func(p *PoolVolume) any { return Freeze(p, nextStep()) == nil && p.Frozen() }, cases{
		true:  {"synced": moving(MoveSyncing)},
		false: {"no move": nil, "sealed": moving(MoveSealing), "unverified": moving(MoveSyncing, unverified("b"))},
	})
	check(t, func(p *PoolVolume) any { return Seal(p, nextStep()) == nil && p.Sealing() }, cases{
		true:  {"stopped": moving(MoveStopping)},
		false: {"no move": nil, "tasks run": moving(MoveSyncing)},
	})
	check(t, func(p *PoolVolume) any { return p.Frozen() }, cases{
		true:  {"sealed": moving(MoveSealing)},
		false: {"no move": nil, "tasks run": moving(MoveSyncing)},
	})
}

func TestSwitchNeedsTheFinalSnapshot(t *testing.T) {
	snapshots := func(a, b string) func(*PoolVolume) {
		return func(p *PoolVolume) { p.Member("a").Status.Snapshot, p.Member("b").Status.Snapshot = a, b }
	}
	primary := func(p *PoolVolume) any {
		err := Switch(p, nextStep())
		return fmt.Sprintf("%t %s %d", err == nil, p.Primary().NodeID, p.Generation)
	}
	check(t, primary, cases{
		"true b 3": {"transferred": moving(MoveSealing)},
		"false a 2": {
			"no move":                   nil,
			"not sealed":                moving(MoveStopping),
			"report from before a seal": moving(MoveStopping, func(p *PoolVolume) { _ = Seal(p, nextStep()) }),
			"unverified primary":        moving(MoveSealing, unverified("a")),
			"unverified target":         moving(MoveSealing, unverified("b")),
			"earlier snapshot":          moving(MoveSealing, snapshots("final", "earlier")),
			"no snapshot":               moving(MoveSealing, snapshots("", "")),
		},
	})
}

func TestAssignmentsOutdateReports(t *testing.T) {
	redirect := func(p *PoolVolume) { StartMove(p, "c", MoveByUser, nextStep()) }
	check(t, func(p *PoolVolume) any { return p.Primary().Confirmed() }, cases{
		true:  {"never sealed": moving(MoveSyncing, redirect)},
		false: {"unsealed": moving(MoveSealing, redirect)},
	})
	check(t, func(p *PoolVolume) any { return Assign(p, "b", RoleReplica, nextStep()).Verified() }, cases{
		true:  {"was retained": withRole("b", RoleRetained)},
		false: {"was told to delete": withRole("b", RoleRemoved)},
	})
}

func TestFailoverNeedsData(t *testing.T) {
	generation := func(id string, manual bool) func(*PoolVolume) any {
		return func(p *PoolVolume) any {
			if Failover(p, id, manual, 0, nextStep()) != nil || p.Primary().NodeID != id {
				return "refused"
			}
			return int(p.Generation)
		}
	}

	check(t, generation("b", false), cases{3: {"verified": nil}, "refused": {"unverified": unverified("b")}})
	check(t, generation("a", false), cases{"refused": {"to the primary": nil}})
	check(t, generation("d", true), cases{"refused": {"no member": nil}})
	check(t, generation("b", true), cases{
		3: {"unverified, by an operator": unverified("b")},
		8: {"a node knows a later generation": func(p *PoolVolume) { p.Member("c").Status.Generation = 7 }},
		"refused": {
			"empty":          func(p *PoolVolume) { p.Member("b").Status.Generation = 0 },
			"told to delete": withRole("b", RoleRemoved),
		},
	})
}

func TestFailoverKeepsUnreplicatedWrites(t *testing.T) {
	keepers := func(p *PoolVolume) any {
		if err := Failover(p, "b", true, 0, nextStep()); err != nil || p.Move != nil || p.Member("a").Verified() {
			t.Errorf("got %+v and %v, want no move and an unverified former primary", p, err)
		}

		var ids string
		for _, m := range p.Members {
			if m.KeepAs == p.LastFailover.Snapshot {
				ids += m.NodeID
			}
		}
		return ids
	}
	check(t, keepers, cases{
		"a":  {"former primary": nil, "during a move": moving(MoveSealing)},
		"ac": {"newer data": func(p *PoolVolume) { p.Member("c").Status.Conflict = true }},
	})
}

func TestRelocateAbandonsNoData(t *testing.T) {
	formerPrimary := func(p *PoolVolume) any {
		_ = Relocate(p, "d", nextStep())
		return p.Member("a").Role
	}
	check(t, formerPrimary, cases{
		RolePrimary:  {"created": nil},
		RoleRetained: {"never created": func(p *PoolVolume) { p.Created = false }},
	})
}

func reports(id string, s PoolStatus) func(*PoolVolume) {
	return func(p *PoolVolume) { Record(p, id, &PoolReport{Status: s, AsOf: 200}, nextStep()) }
}

func TestReportedDataStaysOnRecord(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string // roles; "" for no member
		status        PoolStatus
	}{
		"unknown image":    {"", RoleRetained, PoolStatus{Generation: 1}},
		"no image":         {"", "", PoolStatus{}},
		"deleted":          {RoleRemoved, "", PoolStatus{Epoch: 1, Removed: true}},
		"deleted earlier":  {RoleRemoved, RoleRemoved, PoolStatus{Removed: true}},
		"not yet deleted":  {RoleRemoved, RoleRemoved, PoolStatus{Epoch: 1}},
		"deleted unasked":  {RoleReplica, RoleReplica, PoolStatus{Epoch: 1, Removed: true}},
		"refuses deletion": {RoleRemoved, RoleRetained, PoolStatus{Epoch: 1, Keeps: []string{"manual"}}},
	} {
		p := replicated()
		if c.before != "" {
			Assign(p, "d", c.before, Step{Index: 1})
		}
		reports("d", c.status)(p)

		var got string
		if m := p.Member("d"); m != nil {
			got = m.Role
		}
		if got != c.after {
			t.Errorf("%s: the role is %q, want %q", name, got, c.after)
		}
	}
}

func TestFormerPrimaryKeepsItsImageUntilItIsSaved(t *testing.T) {
	former := func(s PoolStatus) func(*PoolVolume) {
		return func(p *PoolVolume) {
			p.Member("b").KeepAs, s.Epoch = "lost", 1
			reports("b", s)(p)
		}
	}
	check(t, func(p *PoolVolume) any { return p.Member("b").KeepAs }, cases{
		"lost": {"not saved": former(PoolStatus{Generation: 1}), "unreadable": former(PoolStatus{Problem: "EIO"})},
		"": {
			"saved":     former(PoolStatus{Generation: 1, Keeps: []string{"lost"}}),
			"caught up": former(PoolStatus{Generation: 2, Ready: true}),
			"wiped":     former(PoolStatus{}),
		},
	})
}

func TestReplicaIsOutdatedUntilItHasTheRestoredData(t *testing.T) {
	verified := func(p *PoolVolume) any {
		reports("b", p.Member("b").Status)(p)
		return p.Member("b").Verified()
	}
	check(t, verified, cases{
		true:  {"pulled since": func(p *PoolVolume) { OutdateCopies(p, Step{Date: 200}) }},
		false: {"pulled before": func(p *PoolVolume) { OutdateCopies(p, Step{Date: 201}) }},
	})
}

func TestReportsOfThePrimary(t *testing.T) {
	p := New("id", 1, VolumePolicy{}, "a", Step{})
	for now, c := range []struct {
		status       PoolStatus
		created      bool
		missingSince int64
	}{
		{PoolStatus{}, false, 0},
		{PoolStatus{Generation: 1, Ready: true}, true, 0},
		{PoolStatus{Missing: true}, true, 2},
		{PoolStatus{DiskFailed: true}, true, 2},
		{PoolStatus{Unrepairable: true}, true, 2},
		{PoolStatus{Generation: 1, Ready: true}, true, 0},
	} {
		Record(p, "a", &PoolReport{Status: c.status}, Step{Time: int64(now)})
		if since := p.Primary().MissingSince; p.Created != c.created || since != c.missingSince {
			t.Errorf("report %d: created %t, missing since %d; want %+v", now, p.Created, since, c)
		}
	}
}

func TestOnlyALiveImageKeepsItsGeneration(t *testing.T) {
	for live, want := range map[bool]uint64{true: 5, false: 6} {
		p := New("id", 1, VolumePolicy{}, "a", Step{})
		Continue(p, 5, live)
		if p.Generation != want || !p.Created {
			t.Errorf("live %t: got %+v, want a created volume in generation %d", live, p, want)
		}
	}
}

func TestFailoverToThePrimaryAcceptsItsNewerData(t *testing.T) {
	p := replicated()
	p.Primary().Status.Generation, p.Primary().Status.Conflict = 5, true
	if err := Failover(p, "a", true, 0, nextStep()); err != nil || p.Generation != 6 || p.LastFailover != nil {
		t.Errorf("got %+v and %v, want generation 6 and no loss", p, err)
	}
}

func TestAgeOfAReplica(t *testing.T) {
	image := PoolStatus{Epoch: 1, Generation: 2}
	for want, r := range map[int64]PoolReport{
		200: {Status: image, AsOf: 200, Lagging: true},
		100: {Status: image},
		0:   {Status: PoolStatus{Epoch: 1}},
	} {
		p := replicated()
		Record(p, "b", &r, nextStep())
		if m := p.Member("b"); m.AsOf != want || m.Lagging != r.Lagging {
			t.Errorf("after %+v, got %+v, want the date %d", r, m, want)
		}
	}
}
