package overload

import (
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
)

func TestDecoderAcceptsWhatEncodingJSONDoes(t *testing.T) {
	type request struct {
		JobID string
		Count int
		Wait  time.Duration
		Meta  map[string]string
	}
	for _, text := range []string{
		`{"jobid": "a", "WAIT": 5}`, `{"Count": 1, "Count": 2}`, `{"Count": null}`, "{\"JobID\": \"\xff\\ud800\"}",
		`{"Meta": {"a": "1"}, "Meta": {"b": "2"}}`, `null`,
	} {
		var got, want request
		err := errors.Join(json.UnmarshalDecode(NewDecoder([]byte(text), true), &got),
			jsonv1.Unmarshal([]byte(text), &want))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", text, err, diff)
		}
	}

	for text, want := range map[string]string{`{"job_id": 1}`: "job_id", `{"a/b": 1}`: "a/b", `{"Count": ""}`: ""} {
		err := json.UnmarshalDecode(NewDecoder([]byte(text), true), new(request))
		if name, ok := UnknownField(err); err == nil || name != want || ok != (want != "") {
			t.Errorf("%s: got %q from %v, want %q", text, name, err, want)
		}
	}
}

// With typed errors, a struct whose fields are ambiguous cannot be decoded at all.
func TestRequestTypesAreUnambiguous(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var check func(reflect.Type)
	check = func(typ reflect.Type) {
		if typ == nil || seen[typ] {
			return
		}
		seen[typ] = true

		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			check(typ.Elem())
		case reflect.Struct:
			for field := range typ.Fields() {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if name == "-" || !field.IsExported() {
					continue
				}
				if name == "" {
					name = field.Name
				}
				decodes(t, typ, fmt.Appendf(nil, `{%q: null}`, strings.ToUpper(name)))
				check(field.Type)
			}
			decodes(t, typ, []byte("{}"))
		}
	}
	for _, rt := range api.Routes() {
		check(rt.Request)
	}
}

func decodes(t *testing.T, typ reflect.Type, text []byte) {
	t.Helper()
	want := jsonv1.Unmarshal(text, reflect.New(typ).Interface())
	if err := json.UnmarshalDecode(NewDecoder(text, false), reflect.New(typ).Interface()); err != nil && want == nil {
		t.Errorf("%s from %s: %v", typ, text, err)
	}
}

func TestByteOrderMarkDoesNotHideTheSize(t *testing.T) {
	data := "\ufeff[" + strings.Repeat("0,", maxElements) + "0]"
	if err := AdmitBody(t.Context(), &api.Route{}, []byte(data)); !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}
