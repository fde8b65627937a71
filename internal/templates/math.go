package templates

import (
	"errors"
	"fmt"
	"math"
	"reflect"
)

// numbers are functions that reckon. The number that is usually piped into them comes last: 10 | subtract 2 is 8.
func numbers() map[string]any {
	return map[string]any{
		"add": reckon(func(a, b int64) (int64, error) { return a + b, nil },
			func(a, b float64) (float64, error) { return a + b, nil }),
		"subtract": reckon(func(a, b int64) (int64, error) { return a - b, nil },
			func(a, b float64) (float64, error) { return a - b, nil }),
		"multiply": reckon(func(a, b int64) (int64, error) { return a * b, nil },
			func(a, b float64) (float64, error) { return a * b, nil }),
		"divide": reckon(divided(func(a, b int64) int64 { return a / b }),
			divided(func(a, b float64) float64 { return a / b })),
		"modulo":  reckon(divided(func(a, b int64) int64 { return a % b }), divided(math.Mod)),
		"minimum": reckon(least[int64], least[float64]),
		"maximum": reckon(most[int64], most[float64]),
	}
}

func least[T int64 | float64](a, b T) (T, error) { return min(a, b), nil }
func most[T int64 | float64](a, b T) (T, error)  { return max(a, b), nil }

func divided[T int64 | float64](f func(a, b T) T) func(a, b T) (T, error) {
	return func(a, b T) (T, error) {
		if b == 0 {
			return 0, errors.New("division by zero")
		}
		return f(a, b), nil
	}
}

// reckon makes a function of two numbers of any kind: whole ones stay whole.
func reckon(whole func(a, b int64) (int64, error), broken func(a, b float64) (float64, error)) any {
	return func(b, a any) (any, error) {
		x, y := reflect.ValueOf(a), reflect.ValueOf(b)
		if isWhole(x) && isWhole(y) {
			return whole(toWhole(x), toWhole(y))
		}
		fx, err := toFloat(x)
		if err != nil {
			return nil, err
		}
		fy, err := toFloat(y)
		if err != nil {
			return nil, err
		}
		return broken(fx, fy)
	}
}

func isWhole(v reflect.Value) bool { return v.IsValid() && (v.CanInt() || v.CanUint()) }

func toWhole(v reflect.Value) int64 {
	if v.CanUint() {
		return int64(v.Uint()) //nolint:gosec // as large as people reckon with
	}
	return v.Int()
}

func toFloat(v reflect.Value) (float64, error) {
	switch {
	case isWhole(v):
		return float64(toWhole(v)), nil
	case v.IsValid() && v.CanFloat():
		return v.Float(), nil
	case v.IsValid() && v.Kind() == reflect.String:
		return 0, fmt.Errorf("%q is text, not a number; write parseInt or parseFloat before it", v.String())
	}
	return 0, errors.New("a number is missing")
}
