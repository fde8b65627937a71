package state_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRegistryLogins(t *testing.T) {
	snap := statetest.New(t).After(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	apply := func(cmd state.Command, want error) {
		t.Helper()
		var result any
		snap, result = snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		if err, _ := result.(error); !errors.Is(err, want) {
			t.Fatalf("%+v: got %v, want %v", cmd, err, want)
		}
	}
	put := func(namespace, host, key string) state.Command {
		return state.PutRegistryLogin{
			Login: state.RegistryLogin{Namespace: namespace, Host: host, Sealed: []byte("x"), DataKey: key},
		}
	}

	apply(put("shop", "ghcr.io", "unknown"), state.ErrInvalid)
	apply(put("shop", "a@ghcr.io", "k"), state.ErrInvalid)
	apply(put("a/b", "ghcr.io", "k"), state.ErrInvalid)
	apply(put("shop2", "ghcr.io", "k"), nil)
	for i := range 100 {
		apply(put("shop", fmt.Sprint("r:", i), "k"), nil)
	}
	apply(put("shop", "ghcr.io", "k"), state.ErrLimit)
	apply(put("shop", "r:1", "k"), nil)

	limits := &state.NamespaceCapabilities{DisableHostAccess: true}
	apply(state.PutNamespace{Namespace: &state.Namespace{Name: "shop", Capabilities: limits}}, nil)
	apply(state.DeleteNamespace{Name: "shop"}, nil)
	apply(state.DeleteRegistryLogin{Namespace: "shop", Host: "r:1"}, state.ErrNotFound)
	apply(put("shop", "r:1", "k"), state.ErrConflict)
	apply(state.DeleteRegistryLogin{Namespace: "shop2", Host: "ghcr.io"}, nil)
}
