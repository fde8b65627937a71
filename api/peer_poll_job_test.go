package api

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// TestPolledJobsDecodeAsUsual checks that a node decodes the same job as from the output of encoding/json.
func TestPolledJobsDecodeAsUsual(t *testing.T) {
	polled := func(job any) ([]byte, error) { return new(PollEncoder).jobLine(job.(*state.Job), nil) }
	for seed := range uint64(300) {
		var job state.Job
		fillRandomly(rand.New(rand.NewPCG(seed, 0)), reflect.ValueOf(&job).Elem())
		var decoded [2]state.Job
		var size [2]int
		for i, marshal := range []func(any) ([]byte, error){json.Marshal, polled} {
			text, err := marshal(&job)
			if err == nil {
				err = json.Unmarshal(text, &decoded[i])
			}
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			size[i] = len(text)
		}
		if diff := cmp.Diff(decoded[0], decoded[1]); diff != "" || size[1] >= size[0] {
			t.Fatalf("seed %d: %d bytes instead of %d\n%s", seed, size[1], size[0], diff)
		}
	}
}

// fillRandomly sets two thirds of a value's parts.
func fillRandomly(r *rand.Rand, v reflect.Value) {
	if (v.Kind() != reflect.Struct && r.IntN(3) == 0) || !v.CanSet() {
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(r.Int64N(3))
	case reflect.Uint64:
		v.SetUint(r.Uint64N(3))
	case reflect.String:
		v.SetString("<\"é\">")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(r, v.Elem())
	case reflect.Slice:
		n := r.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fillRandomly(r, v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		if r.IntN(2) == 0 {
			value := reflect.New(v.Type().Elem()).Elem()
			fillRandomly(r, value)
			v.SetMapIndex(reflect.ValueOf("key"), value)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			fillRandomly(r, field)
		}
	}
}
