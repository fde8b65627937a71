package templates

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// A Pool and its worker exchange gob messages over the worker's standard input and output. The pool sends a Template.
// The worker sends a message for each read and waits for the readResponse. Finally, it sends a message with the result.

// message is sent by a worker. It is a read request if Function is set, and the result otherwise.
type message struct {
	Function string
	Args     []string

	Rendered Rendered
	Error    string
	Missing  bool // the error is ErrMissing
}

// readResponse is the result of a Read. Values other than strings are encoded as JSON, which distinguishes an empty
// list from nil.
type readResponse struct {
	Error string
	Type  string // Go type of the value; "" for nil
	Data  []byte
}

func encodeResponse(v any, err error) readResponse {
	if err != nil {
		return readResponse{Error: err.Error()}
	}
	resp := readResponse{Type: fmt.Sprintf("%T", v)}
	switch v := v.(type) {
	case nil:
		return readResponse{}
	case string:
		resp.Data = []byte(v)
		return resp
	}
	if resp.Data, err = json.Marshal(v); err != nil {
		return readResponse{Error: err.Error()}
	}
	return resp
}

// decode returns a new copy of the value. A value whose type is not in types is decoded into maps and slices.
func (r readResponse) decode(types []reflect.Type) (any, error) {
	switch r.Type {
	case "":
		return nil, nil
	case "string":
		return string(r.Data), nil
	}
	into := reflect.New(reflect.TypeFor[any]())
	for _, t := range append(readTypes(), types...) {
		if t.String() == r.Type {
			into = reflect.New(t)
		}
	}
	if err := json.Unmarshal(r.Data, into.Interface()); err != nil {
		return nil, err
	}
	return into.Elem().Interface(), nil
}

// readTypes returns the types that the documentation of Read names.
func readTypes() []reflect.Type {
	return []reflect.Type{
		reflect.TypeFor[*Variable](), reflect.TypeFor[[]Variable](), reflect.TypeFor[[]Instance](),
		reflect.TypeFor[[]ServiceSummary](), reflect.TypeFor[NodeServices](), reflect.TypeFor[[]Node](),
		reflect.TypeFor[[]string](), reflect.TypeFor[map[string]string](),
	}
}

func readKey(function string, args []string) string { return fmt.Sprintf("%s%q", function, args) }
