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
