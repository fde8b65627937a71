package templates

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// A Pool and its worker take turns, in gob over the worker's standard input and output. The pool sends a Template. The
// worker sends a message for each read, and gets an answer, until it sends the message with the result.

// message is a read if Function is set, otherwise the result.
type message struct {
	Function string
	Args     []string

	Rendered Rendered
	Error    string
	Missing  bool // the error is ErrMissing
}

// answer is the result of a Read. Values other than strings are JSON, which tells an empty list from none.
type answer struct {
	Error   string
	Type    string // of the value; "" for nil
	Data    []byte
	Indexes []uint64 // of a []Variable, whose JSON has none
}

func encodeAnswer(v any, err error) answer {
	if err != nil {
		return answer{Error: err.Error()}
	}
	a := answer{Type: fmt.Sprintf("%T", v)}
	switch v := v.(type) {
	case nil:
		return answer{}
	case string:
		a.Data = []byte(v)
		return a
	case []Variable:
		for _, one := range v {
			a.Indexes = append(a.Indexes, one.Index)
		}
	}
	if a.Data, err = json.Marshal(v); err != nil {
		return answer{Error: err.Error()}
	}
	return a
}

// decode returns a new copy of the value. One whose type is not among types becomes maps and lists.
func (a answer) decode(types []reflect.Type) (any, error) {
	switch a.Type {
	case "":
		return nil, nil
	case "string":
		return string(a.Data), nil
	}
	into := reflect.New(reflect.TypeFor[any]())
	for _, t := range append(types, reflect.TypeFor[map[string]string](), reflect.TypeFor[[]Variable]()) {
		if t.String() == a.Type {
			into = reflect.New(t)
		}
	}
	if err := json.Unmarshal(a.Data, into.Interface()); err != nil {
		return nil, err
	}
	v := into.Elem().Interface()
	if all, ok := v.([]Variable); ok {
		for i := range all {
			all[i].Index = a.Indexes[i]
		}
	}
	return v, nil
}

func readKey(function string, args []string) string { return fmt.Sprintf("%s%q", function, args) }
