package sizeof

import "reflect"

// minMapSlots is the size of the smallest map that has an entry.
const minMapSlots = 8

// Value returns the bytes to which v refers. It counts shared parts each time, so v must have no cycle.
func Value(v any) int { return referenced(reflect.ValueOf(v)) }

func referenced(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.String:
		n = v.Len()
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			n = int(v.Elem().Type().Size()) + referenced(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += referenced(v.Field(i))
		}
	case reflect.Slice:
		n = v.Len() * int(v.Type().Elem().Size())
		for i := range v.Len() {
			n += referenced(v.Index(i))
		}
	case reflect.Map:
		if v.Len() == 0 {
			return 0
		}
		n = max(minMapSlots, v.Len()*3/2) * int(v.Type().Key().Size()+v.Type().Elem().Size())
		for entry := v.MapRange(); entry.Next(); {
			n += referenced(entry.Key()) + referenced(entry.Value())
		}
	}
	return n
}
