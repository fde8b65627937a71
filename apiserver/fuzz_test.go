package apiserver

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// FuzzDecode decodes arbitrary input as every request type. The input must be decoded or rejected as invalid, and a
// decoded value must survive a round trip.
func FuzzDecode(f *testing.F) {
	var types []reflect.Type
	for _, r := range api.Routes() {
		if r.Request != nil {
			types = append(types, r.Request)
		}
	}
	for _, seed := range []string{
		``, `{}`, `null`, `{"Job": {"ID": "web", "TaskGroups": [{"Name": "web"}]}, "EnforceIndex": true}`,
		`{"Jobb": 1}`,
		`{"NodeID": "n", "Held": [{"ID": "a", "ModifyIndex": 18446744073709551615}], "Wait": -1}`,
		`{"Report": {"NodeID": "n", "Allocs": [{"ID": "a", "Tasks": {"t": {"Events": [{"Type": "x"}]}}}]}}`,
		"[[[[[[", `{"a":"\ud800"}`, "{} {}", "\x00\xff",
	} {
		for i := range types {
			f.Add(uint(i), []byte(seed))
		}
	}
	f.Fuzz(func(t *testing.T, which uint, data []byte) {
		typ := types[which%uint(len(types))]
		for _, strict := range []bool{true, false} {
			v := reflect.New(typ)
			err := decode(data, v.Interface(), strict)
			var e *api.Error
			if err != nil && (!errors.As(err, &e) || e.Message == "" || e.Code != api.CodeInvalid &&
				e.Code != api.CodeTooLarge) {
				t.Fatalf("%s of %q: %v is not a valid API error", typ, data, err)
			}
			if err != nil {
				continue
			}
			out, err := json.Marshal(v.Interface())
			if err != nil {
				t.Fatalf("%s of %q cannot be encoded: %v", typ, data, err)
			}
			if err := decode(out, reflect.New(typ).Interface(), strict); err != nil &&
				!errors.Is(err, api.ErrTooLarge) {
				t.Fatalf("%s of %q was encoded as %q, which is rejected: %v", typ, data, out, err)
			}
		}
	})
}

// FuzzQuery checks that every route either rejects a query string or parses it to options within the limits.
func FuzzQuery(f *testing.F) {
	routes, err := routes()
	if err != nil {
		f.Fatal(err)
	}
	for _, seed := range []string{
		"", "stale", "index=1&wait=1s", "wait=9999h", "per_page=99999999999999999999", "prefix=%zz",
		"stale=true&consistent", "namespace=*",
		"index=-1", "wait=60", "pretty=0&region=global", ";", "a=b&a=c",
	} {
		f.Add(uint(0), seed)
	}
	a := &agent{h: &testCluster{}, store: state.NewStore()}
	f.Fuzz(func(t *testing.T, which uint, query string) {
		rt := &routes[which%uint(len(routes))]
		s := &Server{b: Backend{Cluster: a, Limits: DefaultLimits()}, self: a.Self}
		c := &call{s: s, rt: rt, r: requestFor(query)}
		err := c.parseQuery()
		var e *api.Error
		if err != nil && (!errors.As(err, &e) || e.Code != api.CodeInvalid) {
			t.Fatalf("%q: %v is not a valid API error", query, err)
		}
		if err == nil && (c.opts.perPage < 1 || c.opts.perPage > api.MaxPage || c.opts.wait < api.MinWait ||
			c.opts.wait > api.MaxWait) {
			t.Fatalf("%q: beyond the limits: %+v", query, c.opts)
		}
	})
}

func requestFor(query string) *http.Request {
	return &http.Request{URL: &url.URL{Path: "/", RawQuery: query}}
}
