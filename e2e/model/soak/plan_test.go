package soak

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

func address(f any) uintptr { return reflect.ValueOf(f).Pointer() }

// steps describes the plans of a seed, and returns the functions that they call.
func steps(seed uint64, rounds int) (lines []string, called []uintptr) {
	planner := newPlanner(Options{Seed: seed})
	for range rounds {
		p := planner.next()
		for _, op := range p.operations {
			lines = append(lines, fmt.Sprint(op.after, address(op.run), op.rand.Uint64()))
			called = append(called, address(op.run))
		}
		for _, f := range p.faults {
			lines = append(lines, fmt.Sprint(f.from, f.to, address(f.inject), f.rand.Uint64()))
			called = append(called, address(f.inject))
		}
	}
	return lines, called
}

func TestSeedDeterminesPlan(t *testing.T) {
	first, _ := steps(1, 15)
	if again, _ := steps(1, 15); !slices.Equal(first, again) {
		t.Error("the same seed produced different plans")
	}
	if other, _ := steps(2, 15); slices.Equal(first, other) {
		t.Error("different seeds produced the same plan")
	}
}

// TestDefaultRunIncludesEverything fails when the lists have outgrown the default of `make soak`.
func TestDefaultRunIncludesEverything(t *testing.T) {
	for seed := range uint64(20) {
		_, called := steps(seed, 15)
		for i, op := range operations() {
			if !slices.Contains(called, address(op)) {
				t.Errorf("seed %d lacks operation %d", seed, i)
			}
		}
		for i, f := range faults() {
			if !slices.Contains(called, address(f)) {
				t.Errorf("seed %d lacks fault %d", seed, i)
			}
		}
	}
}

func TestThreeSeedsCombineEveryPartialFaultWithEveryRole(t *testing.T) {
	seen := map[PartialFault]bool{}
	for seed := range uint64(3) {
		o := Options{Seed: seed + 1, Rounds: 15}
		if err := o.SelectFaults("", true); err != nil {
			t.Fatal(err)
		}
		for _, f := range o.PartialFaults {
			seen[f] = true
		}
	}
	if got, want := len(seen), len(partialKinds())*len(roles()); got != want {
		t.Errorf("got %d combinations, want %d", got, want)
	}
}

func TestSelectListedFaults(t *testing.T) {
	o := Options{Rounds: 15}
	err := o.SelectFaults("disk-full:worker,rpc-in", true)
	want := []PartialFault{{"disk-full", "worker"}, {"rpc-in", "leader"}, {"rpc-in", "follower"}, {"rpc-in", "worker"}}
	if err != nil || o.Rounds != 0 || !slices.Equal(o.PartialFaults, want) {
		t.Errorf("got %+v, %v; want only %v", o, err, want)
	}

	for _, list := range []string{"disk", "rpc-in:", "rpc-in:server", "rpc-in,"} {
		if o.SelectFaults(list, true) == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}
