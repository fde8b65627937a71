package sparse

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

func TestMarshal(t *testing.T) {
	type inner struct{ A, B int }
	type outer struct {
		Renamed string `json:"name,omitempty"`
		Skipped int    `json:"-"`
		Unset   inner
		Zero    *int
		Empty   []inner
		Omitted []inner `json:",omitempty"`
		List    []*inner
		Map     map[string]int
	}
	got, err := Marshal(&outer{Renamed: "a\n", Skipped: 1, Zero: new(0), Empty: []inner{}, Omitted: []inner{},
		List: []*inner{nil, {}, {B: 2}}, Map: map[string]int{"k": 0}})
	const want = `{"name":"a\n","Zero":0,"Empty":[],"List":[null,{},{"B":2}],"Map":{"k":0}}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// TestJobsDecodeAsUsual checks that a node decodes the same job as from the output of encoding/json.
func TestJobsDecodeAsUsual(t *testing.T) {
	for seed := range uint64(300) {
		var job state.Job
		fill(rand.New(rand.NewPCG(seed, 0)), reflect.ValueOf(&job).Elem())
		var decoded [2]state.Job
		var size [2]int
		for i, marshal := range []func(any) ([]byte, error){json.Marshal, Marshal} {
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

// fill sets two thirds of a value's parts, at random.
func fill(r *rand.Rand, v reflect.Value) {
	if v.Kind() != reflect.Struct && r.IntN(3) == 0 || !v.CanSet() {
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
		fill(r, v.Elem())
	case reflect.Slice:
		n := r.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(r, v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		if r.IntN(2) == 0 {
			value := reflect.New(v.Type().Elem()).Elem()
			fill(r, value)
			v.SetMapIndex(reflect.ValueOf("key"), value)
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(r, field)
		}
	}
}
