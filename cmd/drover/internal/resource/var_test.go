package resource

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseVariables(t *testing.T) {
	type all = map[string]map[string]string
	for name, c := range map[string]struct {
		text, path string
		want       all
	}{
		"Vault, version 2": {`{"request_id":"r","lease_id":"","lease_duration":0,"data":{"data":{"password":"x","n":5},
			"metadata":{"version":1}}}`, "kv/app", all{"kv/app": {"password": "x", "n": "5"}}},
		"Vault, version 1": {`{"lease_duration":2764800,"data":{"data":"x"}}`, "kv/app", all{"kv/app": {"data": "x"}}},
		"Vault, no path":   {`{"lease_duration":0,"data":{"a":"x"}}`, "", nil},
		"Consul": {`[{"key":"app/","flags":0,"value":""},{"key":"app/port","flags":0,"value":"ODA="}]`, "",
			all{"app/port": {"value": "80"}}},
		"paths": {`{"app/db":{"user":"bob"},"data":{"a":"b"}}`, "",
			all{"app/db": {"user": "bob"}, "data": {"a": "b"}}},
		"paths and a path": {`{"app/db":{"user":"bob"}}`, "x", nil},
		"no object":        {`{"app/db":"bob"}`, "", nil},
		"no JSON":          {`a: b`, "", nil},
	} {
		got, err := parseVariables([]byte(c.text), c.path)
		if diff := cmp.Diff(c.want, got); (err != nil) != (c.want == nil) || err == nil && diff != "" {
			t.Errorf("%s: %v (-want +got)\n%s", name, err, diff)
		}
	}
}
