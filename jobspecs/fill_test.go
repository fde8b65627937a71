package jobspecs

import (
	"encoding/json"
	"math/big"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// TestParsedJobsShareNothing checks that a caller who modifies a job changes neither the defaults nor other jobs.
func TestParsedJobsShareNothing(t *testing.T) {
	parse := func() *state.Job {
		j, ds := ParseJSON([]byte(`{"ID": "a", "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "exec"}]}]}`))
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		return j
	}
	parse().Datacenters[0] = "modified"
	if got := parse().Datacenters; !reflect.DeepEqual(got, []string{"*"}) {
		t.Errorf("datacenters are %q, want the default", got)
	}
}

// FuzzJSONText compares the parser of JSON text with encoding/json.
func FuzzJSONText(f *testing.F) {
	for _, seed := range []string{
		`{"a": [1, -0, 2.5e3, true, false, null, "x\"\\", "\u00e9\ud800"], "": {}}`, ` 7 `, `"s"`, `null`, `[[],{}]`,
		`{"a": 1} x`, `{"a": 1`, `{"a" 1}`, ``, `[1,]`, `9223372036854775808`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		c := newCollector()
		v := c.parseJSONText("f", src)
		if (v == nil) != c.hasErrors() {
			t.Fatalf("value %v with diagnostics %v", v, c.diagnostics())
		}
		if v == nil {
			return
		}
		var want any
		if err := json.Unmarshal(src, &want); err != nil {
			t.Fatalf("accepted invalid text: %v", err)
		}
		if diff := cmp.Diff(want, withFloats(v.value())); diff != "" {
			t.Errorf("value differs (-want +got):\n%s", diff)
		}
	})
}

func withFloats(v any) any {
	switch v := v.(type) {
	case *big.Float:
		f, _ := v.Float64()
		return f
	case []any:
		for i := range v {
			v[i] = withFloats(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = withFloats(v[k])
		}
	}
	return v
}

func TestJSONSyntaxErrors(t *testing.T) {
	for text, want := range map[string]string{
		`{"ID": "a"} x`:          "job.json:1:13: unexpected text after the job",
		`{"ID": "a"`:             "job.json:1:11: unexpected end of JSON",
		`{"ID": "a", "ID": "b"}`: `job.json:1:13: the name "ID" is used twice`,
		`{"ID": tru}`:            "job.json:1:11: invalid JSON: invalid character '}' in literal true (expecting 'e')",
		`{"Priority": 1e999}`:    "job.json:1:14: the number 1e999 is out of range",
	} {
		if _, ds := ParseJSON([]byte(text)); ds.Error() != want {
			t.Errorf("%s: got %q, want %q", text, ds.Error(), want)
		}
	}
}

func TestConfigIsStoredAsIfDecoded(t *testing.T) {
	for _, value := range []any{
		"a<b", "\xff", true, nil, int64(1<<62 + 1), 0.1, json.Number("7"), []any{}, []any(nil), map[string]any(nil),
		map[string]any{}, map[string]any{"\xff": true}, []any{"a", map[string]any{"b": 1.0}}, []any{"\xff"},
	} {
		config := map[string]any{"key": value}
		text, _ := json.Marshal(config)
		var got, want state.Task
		if err := json.Unmarshal(text, &want.Config); err != nil {
			t.Fatal(err)
		}

		err := setField(reflect.ValueOf(&got).Elem(), "Config", config)
		if list, ok := value.([]any); ok {
			clear(list) // the task must have a copy
		}
		if diff := cmp.Diff(want.Config, got.Config); err != nil || diff != "" {
			t.Errorf("%s: error %v, difference (-want +got):\n%s", text, err, diff)
		}
	}
}
