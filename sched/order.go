package sched

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Short names for what the reconciler uses of package order.

type orderedSet[T any] = order.Set[T]

func newIndex[T any](compare func(a, b T) int) orderedSet[T] { return order.NewSet(compare) }

func keyOf(j *state.Job) state.JobKey   { return order.KeyOf(j) }
func jobOf(a *state.Alloc) state.JobKey { return order.JobOf(a) }
func compareKeys(a, b state.JobKey) int { return order.CompareKeys(a, b) }
func newer(a, b *state.Alloc) bool      { return order.Newer(a, b) }
func earlier(a, b int64) int64          { return order.Earlier(a, b) }
func sign(less, greater bool) int       { return order.Sign(less, greater) }
