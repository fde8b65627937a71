package templates

import (
	"errors"
	"fmt"
	"math"
	"reflect"
)

// mathFuncs returns the arithmetic functions. The piped operand is the last argument: 10 | subtract 2 is 8.
func mathFuncs() map[string]any {
	return map[string]any{
		"add": arithmetic(func(a, b int64) (int64, error) { return a + b, nil },
			func(a, b float64) (float64, error) { return a + b, nil }),
		"subtract": arithmetic(func(a, b int64) (int64, error) { return a - b, nil },
			func(a, b float64) (float64, error) { return a - b, nil }),
		"multiply": arithmetic(func(a, b int64) (int64, error) { return a * b, nil },
			func(a, b float64) (float64, error) { return a * b, nil }),
		"divide": arithmetic(checkDivisor(func(a, b int64) int64 { return a / b }),
			checkDivisor(func(a, b float64) float64 { return a / b })),
		"modulo":  arithmetic(checkDivisor(func(a, b int64) int64 { return a % b }), checkDivisor(math.Mod)),
		"minimum": arithmetic(minimum[int64], minimum[float64]),
		"maximum": arithmetic(maximum[int64], maximum[float64]),
	}
}

func minimum[T int64 | float64](a, b T) (T, error) { return min(a, b), nil }
func maximum[T int64 | float64](a, b T) (T, error) { return max(a, b), nil }

func checkDivisor[T int64 | float64](f func(a, b T) T) func(a, b T) (T, error) {
	return func(a, b T) (T, error) {
		if b == 0 {
			return 0, errors.New("division by zero")
		}
		return f(a, b), nil
	}
}

// arithmetic returns a template function that applies intOp if both operands are integers, and floatOp otherwise.
func arithmetic(intOp func(a, b int64) (int64, error), floatOp func(a, b float64) (float64, error)) any {
	return func(b, a any) (any, error) {
		x, y := reflect.ValueOf(a), reflect.ValueOf(b)
		if isInteger(x) && isInteger(y) {
			return intOp(toInt64(x), toInt64(y))
		}
		fx, err := toFloat(x)
		if err != nil {
			return nil, err
		}
		fy, err := toFloat(y)
		if err != nil {
			return nil, err
		}
		return floatOp(fx, fy)
	}
}

func isInteger(v reflect.Value) bool { return v.IsValid() && (v.CanInt() || v.CanUint()) }

func toInt64(v reflect.Value) int64 {
	if v.CanUint() {
		return int64(v.Uint()) // templates do not use values this large
	}
	return v.Int()
}

func toFloat(v reflect.Value) (float64, error) {
	switch {
	case isInteger(v):
		return float64(toInt64(v)), nil
	case v.IsValid() && v.CanFloat():
		return v.Float(), nil
	case v.IsValid() && v.Kind() == reflect.String:
		return 0, fmt.Errorf("%q is a string, not a number; convert it with parseInt or parseFloat", v.String())
	}
	return 0, errors.New("expected a number")
}
