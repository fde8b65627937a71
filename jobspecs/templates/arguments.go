package templates

import (
	"fmt"
	"reflect"
)

// convertArguments wraps f so that it accepts the types of this package in place of strings and maps, as in
// {{ .password | base64Encode }}, and sees the data of a secret in the shape of one KV version.
func convertArguments(f any) any {
	v := reflect.ValueOf(f)
	fnType := v.Type()
	in := make([]reflect.Type, fnType.NumIn())
	out := []reflect.Type{fnType.Out(0), reflect.TypeFor[error]()}
	for i := range in {
		switch in[i] = fnType.In(i); {
		case fnType.IsVariadic() && i == len(in)-1:
			if isConverted(in[i].Elem()) {
				in[i] = reflect.TypeFor[[]any]()
			}
		case isConverted(in[i]):
			in[i] = reflect.TypeFor[any]()
		}
	}
	return reflect.MakeFunc(reflect.FuncOf(in, out, fnType.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		args, err := convertAll(args, fnType)
		if err != nil {
			return []reflect.Value{reflect.Zero(out[0]), reflect.ValueOf(&err).Elem()}
		}
		result := v.Call(args)
		if len(result) == 1 {
			result = append(result, reflect.Zero(out[1]))
		}
		return result
	}).Interface()
}

func isConverted(t reflect.Type) bool {
	return t == reflect.TypeFor[string]() || t == reflect.TypeFor[map[string]any]()
}

// convertAll converts the arguments of a call, and spreads the variadic ones.
func convertAll(args []reflect.Value, fnType reflect.Type) ([]reflect.Value, error) {
	var all []reflect.Value
	for i, arg := range args {
		want, values := fnType.In(i), []reflect.Value{arg}
		if fnType.IsVariadic() && i == len(args)-1 {
			want, values = want.Elem(), nil
			for k := range arg.Len() {
				values = append(values, arg.Index(k))
			}
		}
		for _, value := range values {
			converted, err := convert(value, want)
			if err != nil {
				return nil, err
			}
			all = append(all, converted)
		}
	}
	return all, nil
}

func convert(arg reflect.Value, want reflect.Type) (reflect.Value, error) {
	v := visible(arg.Interface())
	switch want {
	case reflect.TypeFor[string]():
		if e, ok := v.(entry); ok {
			v = e.Value
		}
		if s := reflect.ValueOf(v); s.Kind() == reflect.String {
			return s.Convert(want), nil
		}
		return arg, fmt.Errorf("expected a string, got %v", v)
	case reflect.TypeFor[map[string]any]():
		m, err := toMap(v)
		return reflect.ValueOf(m), err
	}
	if v == nil {
		return arg, nil
	}
	return reflect.ValueOf(v), nil
}

func toMap(v any) (map[string]any, error) {
	switch v := v.(type) {
	case nil:
		return nil, nil
	case map[string]any:
		return v, nil
	case scratch:
		return v, nil
	case interface{ ItemsMap() map[string]any }:
		return v.ItemsMap(), nil
	case map[string]string:
		m := make(map[string]any, len(v))
		for key, value := range v {
			m[key] = value
		}
		return m, nil
	}
	return nil, fmt.Errorf("expected a map, got %T", v)
}

// length replaces the builtin len, so that its argument is converted.
func length(v any) (int, error) {
	if e, ok := v.(entry); ok {
		v = e.Value
	}
	switch value := reflect.ValueOf(v); value.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice, reflect.String:
		return value.Len(), nil
	}
	return 0, fmt.Errorf("expected a list, a map or a string, got %T", v)
}
