package values

import (
	"encoding/json"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/zclconf/go-cty/cty"
)

// wantErr is an expected result that matches any error containing its text.
type wantErr string

// check converts in and compares the result with want, which may be a wantErr.
func check[T any](t *testing.T, convert func(any) (T, error), in, want any) {
	t.Helper()
	got, err := convert(in)
	if text, isErr := want.(wantErr); isErr {
		if err == nil || !strings.Contains(err.Error(), string(text)) {
			t.Errorf("%#v: got %v, %v, want an error with %q", in, got, err, string(text))
		}
		return
	}
	if diff := cmp.Diff(want, any(got)); diff != "" || err != nil {
		t.Errorf("%#v: %v (-want +got):\n%s", in, err, diff)
	}
}

func TestText(t *testing.T) {
	for in, want := range map[any]any{
		"": "", "a": "a", true: "true", 5: "5", int64(-5): "-5", 0.1: "0.1", 1e21: "1000000000000000000000",
		12345678.5:         "12345678.5",
		json.Number("1e3"): "1000", nil: wantErr("must be a string, not null"), math.Inf(1): wantErr("too large"),
		math.NaN(): wantErr("must be a string"),
	} {
		check(t, String, in, want)
	}
	check(t, String, []any{"a"}, wantErr("must be a string, not a list"))
	check(t, String, big.NewFloat(1.5), "1.5")
}

func TestBool(t *testing.T) {
	for in, want := range map[any]any{
		true: true, "true": true, "1": true, false: false, "false": false, "0": false,
		"yes": wantErr(`must be true or false, not "yes"`), 1: wantErr("not 1"), nil: wantErr("not null"),
	} {
		check(t, Bool, in, want)
	}
}

func TestWhole(t *testing.T) {
	for in, want := range map[any]any{
		5: int64(5), 5.0: int64(5), "5": int64(5), "-5": int64(-5), " 5 ": int64(5), "007": int64(7),
		"1e3": int64(1000), json.Number("5"): int64(5),
		1.5: wantErr("must be a whole number, not 1.5"), "5 apples": wantErr(`not "5 apples"`),
		"0x10": wantErr("whole"), "": wantErr(`not ""`),
		"NaN": wantErr("whole"), "Inf": wantErr("whole"), 1e19: wantErr("too large"), true: wantErr("not true"),
	} {
		check(t, Int, in, want)
	}
}

func TestDuration(t *testing.T) {
	for in, want := range map[any]any{
		"1h30m": 90 * time.Minute, "0": time.Duration(0), 1e9: time.Second, int(time.Second): time.Second,
		"-5s": -5 * time.Second,
		"30":  wantErr(`has no unit; did you mean "30s"?`), "soon": wantErr(`such as "30s"`),
		1.5: wantErr(`such as "30s", not 1.5`), "1d": wantErr(`must be a duration such as "30s", not "1d"; did you mean "24h"?`),
		30: wantErr(`has no unit; did you mean "30s"?`), -5: wantErr("no unit"), 0: time.Duration(0),
		int(10 * time.Millisecond): 10 * time.Millisecond, 3600000: wantErr("no unit"), " 30 ": wantErr(`did you mean "30s"`),
		"5 minutes": wantErr(`did you mean "5m"`), "30S": wantErr(`did you mean "30s"`), "2w": wantErr(`did you mean "336h"`),
		"5 apples": wantErr(`not "5 apples"`), "1.5d": wantErr("must be a duration"),
	} {
		check(t, Duration, in, want)
	}
}

func TestLists(t *testing.T) {
	check(t, List, []any{"a", 1.0, true}, []string{"a", "1", "true"})
	check(t, List, []string{"a"}, []string{"a"})
	check(t, List, []any{"a", nil}, wantErr("must be a list of strings; element 2 must be a string, not null"))
	check(t, List, "a", wantErr(`not "a"`))
	check(t, Map, map[string]any{"a": 1.0, "b": nil, "c": "x"}, map[string]string{"a": "1", "c": "x"})
	check(t, Map, map[string]string{"a": "b"}, map[string]string{"a": "b"})
	check(t, Map, map[string]any{"a": []any{}}, wantErr(`key "a" must be a string, not a list`))
	check(t, Map, []any{}, wantErr("must be a map of strings, not a list"))
}

func TestMeasures(t *testing.T) {
	for _, c := range []struct {
		measure Measure
		in      any
		want    any
	}{
		{Memory(), 64.0, int64(64)}, {Memory(), "64", int64(64)}, {Memory(), "1.5GiB", int64(1536)},
		{Memory(), "64 Mi", int64(64)},
		{Memory(), "256MB", int64(245)}, {Memory(), "20971521B", int64(21)},
		{Memory(), "256mb", int64(245)}, {Memory(), "256M", int64(245)}, {Memory(), "1g", int64(954)},
		{Memory(), "64 mib", int64(64)}, {Memory(), "64X", wantErr(`unknown unit "X"; use MiB`)},
		{Memory(), "-1GiB", wantErr(`must be a number of MiB, or a number with a unit, not "-1GiB"`)},
		{Memory(), 1.5, wantErr("whole number of MiB")},
		{Memory(), strings.Repeat("9", 1<<20) + "GB", wantErr("must be")},
		{Memory(), "99999999999TiB", wantErr("too large")},
		{Memory(), "GB", wantErr("whole number of MiB")}, {Memory(), "1.2.3GB", wantErr("must be")},
		{Bytes(), 64.0, int64(64)}, {Bytes(), "64m", int64(64 << 20)}, {Bytes(), "64MB", int64(64 << 20)},
		{Bytes(), " 1.5 GiB ", int64(3 << 29)},
		{Bytes(), "64x", wantErr("unknown unit")}, {Frequency(), "1.1GHz", int64(1100)},
		{Frequency(), "500mhz", int64(500)},
		{MilliCores(), "500m", int64(500)}, {MilliCores(), "0.5m", int64(1)},
	} {
		check(t, c.measure.Parse, c.in, c.want)
	}
}

func TestJSON(t *testing.T) {
	check(t, JSON, []any{big.NewFloat(0.5), map[string]any{"a": big.NewFloat(1)}, "x"},
		any([]any{0.5, map[string]any{"a": 1.0}, "x"}))
	large, err := ParseNumber("9007199254740993")
	if err != nil {
		t.Fatal(err)
	}
	check(t, JSON, large, wantErr("cannot be represented exactly"))
	for _, s := range []string{"1e400", "1e-400", strings.Repeat("1", 401), "x"} {
		if n, err := ParseNumber(s); err == nil {
			t.Errorf("ParseNumber(%.20s) = %v, want an error", s, n)
		}
	}
}

func TestFromHCL(t *testing.T) {
	v := cty.ObjectVal(map[string]cty.Value{
		"a": cty.TupleVal([]cty.Value{cty.StringVal("x"), cty.True, cty.NullVal(cty.String)}),
		"b": cty.SetVal([]cty.Value{cty.StringVal("y")}),
	})
	check(t, func(any) (any, error) { return FromHCL(v) }, nil, any(map[string]any{"a": []any{"x", true, nil},
		"b": []any{"y"}}))
}

func TestStringOfSmallIntegerIsCheap(t *testing.T) {
	for _, text := range []string{"0", "-0", "1", "-7", "1.5", "2147483648", "100000000000000000000"} {
		n, _ := new(big.Float).SetPrec(512).SetString(text)
		if got, err := String(n); got != text {
			t.Errorf("got %q, %v, want %q", got, err, text)
		}
	}

	n := new(big.Float).SetPrec(512).SetInt64(8080)
	if allocs := testing.AllocsPerRun(10, func() { _, _ = String(n) }); allocs > 4 {
		t.Errorf("got %v allocations, want at most 4", allocs)
	}
}

func TestStringKeepsTheDigitsOfNumbers(t *testing.T) {
	for _, text := range []string{"0", "0.5", "-0.1", "1.10000000000000000001", "9007199254740993", "10000000000000"} {
		n, _, _ := big.ParseFloat(text, 10, 512, big.ToNearestEven)
		if got, err := String(n); got != text {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}
