package vary

import (
	"reflect"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// Variant is a copy of a value in which one field has changed. It shares all other memory with the original.
type Variant[T any] struct {
	Field string // such as "Ports.Label"
	Value T
}

// Each returns one variant of base for every exported field at any depth, other than the given fields and those within
// them. It adds an element to an empty slice or map, and a value to a nil pointer.
func Each[T any](t *rapid.T, base T, except ...string) []Variant[T] {
	var all []Variant[T]
	w := walker{t: t, except: except, step: rapid.Int64Range(1, 1000).Draw(t, "step")}
	w.walk("", reflect.ValueOf(base), func(field string, v reflect.Value) {
		all = append(all, Variant[T]{Field: field, Value: v.Interface().(T)})
	})
	return all
}

// Some returns a copy of base in which up to three fields have changed.
func Some[T any](t *rapid.T, base T, except ...string) T {
	for range rapid.IntRange(0, 3).Draw(t, "changes") {
		base = rapid.SampledFrom(Each(t, base, except...)).Draw(t, "change").Value
	}
	return base
}

type walker struct {
	t      *rapid.T
	except []string
	step   int64 // added to numbers
}

// walk calls emit with each variant of v.
func (w walker) walk(field string, v reflect.Value, emit func(string, reflect.Value)) {
	if slices.Contains(w.except, field) {
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				w.walk(strings.TrimPrefix(field+"."+f.Name, "."), v.Field(i), func(field string, part reflect.Value) {
					changed := clone(v)
					changed.Field(i).Set(part)
					emit(field, changed)
				})
			}
		}
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		w.walk(field, element(v), func(field string, part reflect.Value) { emit(field, withElement(v, part)) })
	default:
		emit(field, w.changeScalar(field, v))
	}
}

func (w walker) changeScalar(field string, v reflect.Value) reflect.Value {
	changed := clone(v)
	switch {
	case v.Kind() == reflect.Bool:
		changed.SetBool(!v.Bool())
	case v.Kind() == reflect.String:
		changed.SetString(v.String() + "x")
	case v.Kind() == reflect.Uint8: // may be an enumeration with few values
		changed.SetUint((v.Uint() + 1) % 3)
	case v.CanInt():
		changed.SetInt(v.Int() + w.step)
	case v.CanUint():
		changed.SetUint(v.Uint() + uint64(w.step))
	case v.CanFloat():
		changed.SetFloat(v.Float() + float64(w.step))
	default:
		w.t.Fatalf("cannot vary field %s of type %s", field, v.Type())
	}
	return changed
}

// element returns the value behind a pointer, the first element of a list, or the element of a map at mapKey. It
// returns the zero value if there is none.
func element(v reflect.Value) reflect.Value {
	var found reflect.Value
	switch {
	case v.Kind() == reflect.Pointer:
		found = v.Elem()
	case v.Kind() == reflect.Map:
		found = v.MapIndex(mapKey(v))
	case v.Len() > 0:
		found = v.Index(0)
	}

	if !found.IsValid() {
		return reflect.Zero(v.Type().Elem())
	}
	return found
}

// withElement returns a copy of v in which e replaces element(v).
func withElement(v, e reflect.Value) reflect.Value {
	changed := clone(v)
	switch v.Kind() {
	case reflect.Pointer:
		changed.Set(clone(e).Addr())
	case reflect.Map:
		changed.Set(reflect.MakeMap(v.Type()))
		for key, value := range v.Seq2() {
			changed.SetMapIndex(key, value)
		}
		changed.SetMapIndex(mapKey(v), e)
	case reflect.Slice:
		n := max(v.Len(), 1)
		changed.Set(reflect.MakeSlice(v.Type(), n, n))
		reflect.Copy(changed, v)
		changed.Index(0).Set(e)
	default:
		changed.Index(0).Set(e)
	}
	return changed
}

func mapKey(m reflect.Value) reflect.Value { return reflect.ValueOf("key").Convert(m.Type().Key()) }

// clone returns a shallow copy of v that can be set.
func clone(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}
