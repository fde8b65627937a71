package variable

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestImportFromNomad(t *testing.T) {
	const shop = `{"Namespace": "web", "Path": "nomad/jobs/shop", "CreateIndex": 61, "ModifyTime": 1760000000000000000,
		"Items": {"password": "open sesame"}}`
	const db = `{"Path": "app/db", "Items": {"Path": "/x"}}`
	wantShop := importedVariable{"web", "nomad/jobs/shop", map[string]string{"password": "open sesame"}, nil}
	wantDB := importedVariable{"", "app/db", map[string]string{"Path": "/x"}, nil}
	for name, c := range map[string]struct {
		text, path string
		want       []importedVariable
		err        string
	}{
		"one":             {text: shop, want: []importedVariable{wantShop}},
		"byte order mark": {text: "\ufeff" + shop + "\r\n", want: []importedVariable{wantShop}},
		"concatenated":    {text: shop + "\n" + db, want: []importedVariable{wantShop, wantDB}},
		"list":            {text: "[" + shop + "," + db + "]", want: []importedVariable{wantShop, wantDB}},
		"another path":    {text: db, path: "b", want: []importedVariable{{"", "b", wantDB.Items, nil}}},
		"variable named Path": {text: `{"Path": {"a": "b"}}`,
			want: []importedVariable{{"", "Path", map[string]string{"a": "b"}, nil}}},
		"several and a path": {text: shop + db, path: "b", err: "omit the path argument"},
		"output of var list": {text: `[{"Namespace": "default", "Path": "a"}]`, err: "`nomad var list` omits the items"},
		"truncated":          {text: shop + db[:20], err: "after 1 variable: invalid JSON"},
	} {
		got, err := parseImport([]byte(c.text), c.path)
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: got error %v, want %q", name, err, c.err)
			}
		} else if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got)\n%s", name, err, diff)
		}
	}
}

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
		parsed, err := parseVariables([]byte(c.text), c.path)
		got := all{}
		for path, v := range parsed {
			got[path] = v.Items
		}
		if diff := cmp.Diff(c.want, got); (err != nil) != (c.want == nil) || (err == nil && diff != "") {
			t.Errorf("%s: %v (-want +got)\n%s", name, err, diff)
		}
	}
}

func TestImportNamesItemsThatBecomeText(t *testing.T) {
	const items = `{"a": false, "b": 4711, "c": [], "d": {"x": 1}, "e": null, "text": "false"}`
	for path, text := range map[string]string{
		"kv/v1": `{"lease_duration": 0, "data": ` + items + `}`,
		"kv/v2": `{"lease_duration": 0, "data": {"metadata": {}, "data": ` + items + `}}`,
		"":      `{"app": ` + items + `}`,
	} {
		all, err := parseImport([]byte(text), path)
		if err != nil || len(all[0].Warnings) != 5 {
			t.Fatalf("%q: got %+v and error %v, want five warnings", path, all, err)
		}

		for i, want := range []string{`"a" is a boolean`, `"b" is a number`, `"c" is a list`, "object", `"e" is null`} {
			if got := all[0].Warnings[i]; !strings.Contains(got, want) || strings.Contains(got, "4711") {
				t.Errorf("%q: got %q, want %q without the value", path, got, want)
			}
		}
	}
}
