package state_test

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOnlyTheHolderUsesALock(t *testing.T) {
	for _, tc := range []struct {
		id             string
		age            time.Duration
		writes, renews bool
	}{
		{"holder", time.Minute - 1, true, true},
		{"other", 1, false, false},
		{"", 1, false, false},
		{"holder", time.Minute, true, false},
		{"", 2*time.Minute - 1, false, false},
		{"holder", 2 * time.Minute, false, false},
		{"", 2 * time.Minute, true, false},
	} {
		c := st.New(t)
		lock := &state.VariableLock{ID: "holder", TTL: time.Minute, Delay: time.Minute, Time: c.Now - int64(tc.age)}
		v := &state.Variable{Namespace: state.NamespaceDefault, Path: "leader", Version: 1, Lock: lock}
		c.Add(v)
		c.Add(&state.DataKey{ID: "key"})

		next := &state.Variable{Namespace: v.Namespace, Path: v.Path, Version: 2, DataKey: "key", Sealed: []byte("x")}
		writes := changes(state.PutVariable{Variable: next, LockID: tc.id})(c)
		renews := changes(state.RenewVariableLock{Namespace: v.Namespace, Path: v.Path, LockID: tc.id})(c)
		if writes != tc.writes || renews != tc.renews {
			t.Errorf("%+v: writes %t, renews %t", tc, writes, renews)
		}

		purges := changes(state.DeleteVariable{Namespace: v.Namespace, Path: v.Path})(c)
		if purges != (tc.age >= lock.TTL+lock.Delay) {
			t.Errorf("%+v: purges %t", tc, purges)
		}
	}
}
