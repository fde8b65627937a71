package poolvolume

import (
	"testing"
)

// conflicts makes b and c report conflicts.
func conflicts(b, c PoolStatus) func(*PoolVolume) {
	b.Conflict, c.Conflict = true, true
	return func(p *PoolVolume) { p.Member("b").Status, p.Member("c").Status = b, c }
}

func TestSuccessor(t *testing.T) {
	successor := func(p *PoolVolume) any {
		if m := p.Successor(); m != nil {
			return m.NodeID
		}
		return ""
	}
	check(t, successor, cases{
		"": {"no conflict": nil, "resolved": conflicts(PoolStatus{Generation: 2}, PoolStatus{Generation: 2})},
		"b": {
			"first is later": conflicts(PoolStatus{Generation: 4}, PoolStatus{Generation: 3, Live: true}),
			"first is live":  conflicts(PoolStatus{Generation: 3, Live: true}, PoolStatus{Generation: 3}),
		},
		"c": {
			"last is later": conflicts(PoolStatus{Generation: 3}, PoolStatus{Generation: 4}),
			"last is live":  conflicts(PoolStatus{Generation: 3}, PoolStatus{Generation: 3, Live: true}),
		},
	})
}

func TestHasPrimaryImage(t *testing.T) {
	keeps := func(role, name string, generation uint64) func(*PoolVolume) {
		return func(p *PoolVolume) {
			p.Member("b").Role, p.Member("b").Status = role, PoolStatus{Generation: generation, Keeps: []string{name}}
		}
	}
	check(t, func(p *PoolVolume) any { return p.HasPrimaryImage(p.Member("b")) }, cases{
		true: {
			"later primary": conflicts(PoolStatus{Generation: 3, Live: true}, PoolStatus{}),
			"reinstalled":   keeps(RoleRetained, "lost-date-2", 2),
		},
		false: {
			"later replica":   conflicts(PoolStatus{Generation: 3}, PoolStatus{}),
			"superseded":      conflicts(PoolStatus{Generation: 3, Live: true}, PoolStatus{Generation: 4}),
			"earlier primary": keeps(RoleRetained, "lost-date-1", 2),
			"earlier image":   keeps(RoleRetained, "lost-date-2", 1),
			"manual snapshot": keeps(RoleRetained, "backup-2", 2),
			"overwritten":     keeps(RoleReplica, "lost-date-2", 2),
		},
	})
}

func TestNewer(t *testing.T) {
	age := func(generation uint64, asOf int64) func(*PoolVolume) {
		return func(p *PoolVolume) { p.Member("b").Status.Generation, p.Member("b").AsOf = generation, asOf }
	}
	check(t, func(p *PoolVolume) any { return p.Member("b").Newer(p.Member("c")) }, cases{
		true:  {"later pull": age(2, 101), "later generation": age(3, 99)},
		false: {"equal": nil, "earlier generation": age(1, 101)},
	})
}

func TestCloneLeavesTheStoredRowAlone(t *testing.T) {
	p := replicated()
	moving(MoveStopping)(p)
	if err := Seal(p.Clone(), nextStep()); err != nil || p.Sealing() || !p.Primary().Confirmed() {
		t.Errorf("got %+v and %v, want the volume unchanged", p, err)
	}
}
