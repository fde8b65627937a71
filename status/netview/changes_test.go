package netview

import (
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// A new field of state.NetService must be compared too.
func TestEveryFieldIsCompared(t *testing.T) {
	for field := range reflect.TypeFor[state.NetService]().Fields() {
		prev, next := make([]state.NetService, 1), make([]state.NetService, 1)
		switch v := reflect.ValueOf(&next[0]).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.String:
			v.SetString("a")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.SetInt(1)
		}
		changed := false
		for range ChangedServices(prev, next) {
			changed = true
		}
		if !changed {
			t.Errorf("a change of %s is not reported", field.Name)
		}
	}
}

func TestRestartDigestFollowsUpdates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table *state.NetTable
		var digest uint64
		for range 5 {
			u := &state.NetUpdate{Whole: rapid.IntRange(0, 5).Draw(t, "whole") == 0,
				Owners: &state.HostOwners{Digest: rapid.Uint64().Draw(t, "owners")}}
			for i := range 4 {
				s := state.NetService{Namespace: fmt.Sprint(i / 2), Name: fmt.Sprint(i)}
				switch rapid.IntRange(0, 2).Draw(t, "change") {
				case 0:
					s.Catalog = &state.NetCatalog{Digest: rapid.Uint64().Draw(t, "catalog")}
					u.Services = append(u.Services, s)
				case 1:
					u.GoneServices = append(u.GoneServices, s.Key())
				}
			}
			next, _ := table.With(u)
			table, digest = next, RestartDigest(table, digest, next)
			if digest != next.RestartDigest() {
				t.Fatalf("got %d, want %d", digest, next.RestartDigest())
			}
		}
	})
}
