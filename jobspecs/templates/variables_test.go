package templates

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"testing"
)

// readVariables is a Read that serves a fixed set of variables.
func readVariables(function string, args ...string) (any, error) {
	all := []Variable{
		{Path: "app/db", Items: map[string]string{"user": "bob", "password": "pä$$"}},
		{Path: "app/port", Items: map[string]string{"value": "80"}},
		{Path: "app/x/y", Items: map[string]string{"value": "deep"}},
		{Path: "kv/app", Items: map[string]string{"password": "two"}, Version: 2, Index: 9, Namespace: "shop",
			ModifyTime: 1e9},
		{Path: "kv/empty", Items: map[string]string{"value": ""}},
		{Path: "kv/odd", Items: map[string]string{"data": "d", "Key": "k"}},
	}
	switch {
	case function == "env":
		return "shop", nil
	case function == "variableVersion" && args[0] == "kv/app" && args[1] == "1":
		return &Variable{Path: "kv/app", Items: map[string]string{"password": "one"}, Version: 1}, nil
	}
	var below []Variable
	for _, v := range all {
		if function == "variable" && v.Path == args[0] {
			return &v, nil
		}
		if strings.HasPrefix(v.Path, args[0]) {
			below = append(below, v)
		}
	}
	if function == "variables" {
		return below, nil
	}
	return nil, nil
}

func TestVariables(t *testing.T) {
	for text, want := range map[string]string{
		`{{ with nomadVar "app/db" }}{{ .user }}:{{ .password.Value }}{{ .nothing }}{{ end }}`: `bob:pä$$`,
		`{{ with nomadVar "app/db" }}{{ .user | base64Encode }} {{ .user | toJSON }}{{ end }}`: `Ym9i "bob"`,
		`{{ range $k, $v := nomadVar "app/db" }}{{ $k }}={{ $v }} {{ end }}`:                   `password=pä$$ user=bob `,
		`{{ range (nomadVar "app/db").Tuples }}{{ .K }}={{ .V }} {{ end }}`:                    `password=pä$$ user=bob `,
		`{{ range nomadVarList "app/" }}{{ .Path }} {{ with nomadVar . }}{{ len . }} {{ end }}{{ end }}`: "" +
			`app/db 2 app/port 1 app/x/y 1 `,
		`{{ nomadVarExists "app/db" }} {{ nomadVarExists "app" }}`:                         `true false`,
		`{{ with secret "kv/data/app" }}{{ .Data.data.password }}{{ end }}`:                `two`,
		`{{ with secret "kv/app" }}{{ .Data.password }}{{ end }}`:                          `two`,
		`{{ range secrets "app/" }}{{ . }} {{ end }}`:                                      `db port x/ `,
		`{{ key "app/port" }} {{ key "app/db/user" }} {{ key "kv/app" }}`:                  `80 bob two`,
		`{{ keyOrDefault "app/no" "d" }} {{ keyOrDefault "no" "d" }}`:                      `d d`,
		`{{ keyExists "app/port" }} {{ keyExists "app/db/nobody" }}`:                       `true false`,
		`{{ range ls "app" }}{{ .Key }}={{ .Value }} {{ end }}`:                            `port=80 `,
		`{{ range ls "app/db" }}{{ .Key }}={{ .Value }} {{ end }}`:                         `password=pä$$ user=bob `,
		`{{ range tree "app" }}{{ .Key }} {{ end }}`:                                       `db/password db/user port x/y `,
		`{{ "a,b" | split "," | join "+" }}{{ printf "%s" (nomadVar "app/db").user }}`:     `a+bbob`,
		`{{ if eq (nomadVar "app/db").user "bob" }}yes{{ end }}{{ "x" | regexMatch "x" }}`: `yestrue`,

		`{{ range nomadVar "app/db" }}{{ .Key }}={{ .Value }}/{{ . | toUpper }} {{ end }}`:                                 `password=pä$$/PÄ$$ user=bob/BOB `,
		`{{ define "t" }}{{ .Key }}{{ end }}{{ range nomadVar "kv/app" }}{{ template "t" . }}{{ end }}`:                    `password`,
		`{{ with nomadVar "kv/app@shop" }}{{ .Metadata }} {{ .Parent.ModifyIndex }} {{ .Parent.Items | toJSON }}{{ end }}`: `kv/app 9 {"password":"two"}`,
		`{{ with nomadVar "kv/app" }}{{ .password.Metadata.ModifyTime.Time.Unix }}{{ .no }}{{ end }}`:                      `1`,
		`{{ with nomadVar "app/db" }}{{ .ItemsMap | toJSON }} {{ .Keys }} {{ sprig_hasKey . "user" }}{{ end }}`:            `{"password":"pä$$","user":"bob"} [password user] true`,
		`{{ range ls "app" }}{{ .Key }}{{ end }} {{ with nomadVar "kv/odd" }}{{ eq .Key "k" }} {{ or .no "d" }}{{ end }}`:  `port true d`,
		`{{ nomadVarList "kv/a@shop" | toJSON }}`:                                                                          `[{"Namespace":"shop","Path":"kv/app","CreateIndex":0,"ModifyIndex":9,"CreateTime":0,"ModifyTime":1000000000}]`,
		`{{ nomadVarList "no" }} {{ ls "no" }} {{ secrets "no" }} {{ key "" }}{{ nomadVar "" }}`:                           `[] [] [] <no value>`,

		`{{ range $k, $v := (secret "app/db").Data }}{{ $k }}={{ $v }} {{ end }}`:                                                                         `password=pä$$ user=bob `,
		`{{ with secret "kv/app" }}{{ .Data | toJSON }} {{ len .Data }} {{ .Data }} {{ sprig_keys .Data }}{{ end }}`:                                      `{"password":"two"} 1 map[password:two] [password]`,
		`{{ with secret "kv/app" }}{{ .Data.data.password }} {{ index .Data "data" "password" }}{{ end }}`:                                                `two two`,
		`{{ with secret "kv/data/app" }}{{ range $k, $v := .Data }}{{ $k }} {{ end }}{{ .Data.password }}{{ end }}`:                                       `data metadata two`,
		`{{ with secret "kv/data/app" }}{{ .Data.metadata.version }} {{ .Data.metadata.created_time }} {{ .Data.data.no }} {{ .LeaseDuration }}{{ end }}`: `2 1970-01-01T00:00:01Z <no value> 0`,
		`{{ (secret "kv/odd").Data.data }} {{ (secret "kv/data/odd").Data.data.data }}`:                                                                   `d d`,
		`{{ (secret "kv/app?version=1").Data.data.password }} {{ (secret "kv/data/app?version=2").Data.data.password }}`:                                  `one two`,
		`{{ secrets "kv/metadata/" }} {{ (secret "kv/metadata/app").Data.current_version }}`:                                                              `[app empty odd] 2`,

		`{{ key "/app/port?ns=a@dc2" }} {{ keyOrDefault "kv/empty" "d" }} {{ keyExists "kv/empty" }}`:                  `80 d true`,
		`{{ tree "app/" | explode | toJSON }}`:                                                                         `{"db":{"password":"pä$$","user":"bob"},"port":"80","x":{"y":"deep"}}`,
		`{{ range $k, $v := safeTree "app" | byKey }}{{ $k }}:{{ range $v }}{{ .Key }}@{{ .Path }} {{ end }}{{ end }}`: `db:password@app/db/password user@app/db/user x:y@app/x/y `,
	} {
		if problems := Check(Template{Text: text}); len(problems) > 0 {
			t.Errorf("%s: %v", text, problems)
		}
		got, err := Template{Text: text}.Render(t.Context(), readVariables)
		if err != nil || string(got.Text) != want {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got.Text, err, want)
		}
	}
	for text, want := range map[string]string{
		`{{ with nomadVar "app" }}{{ end }}`:            "variable app does not exist yet; create it in the job's namespace with `drover var put app`",
		`{{ key "no" }}`:                                "does not exist yet",
		`{{ with secret "kv/data/no" }}{{ end }}`:       "variable kv/no does not exist yet",
		`{{ with secret "pki/issue" "cn=a" }}{{ end }}`: "secret with arguments writes to Vault",
		`{{ secret "kv/app?version=7" }}`:               "variable kv/app has no version 7",
		`{{ nomadVar "kv/app@other" }}`:                 "variable kv/app@other does not exist yet",
		`{{ safeLs "no" }}`:                             `a variable below "no" does not exist yet`,
		`{{ safeTree "no" }}`:                           `a variable below "no" does not exist yet`,
		`{{ nomadVarListSafe "no" }}`:                   `a variable below "no" does not exist yet`,
		`{{ 1 | toUpper }}`:                             "expected a string, got 1",
	} {
		_, err := Template{Text: text}.Render(t.Context(), readVariables)
		if err == nil || !strings.Contains(err.Error(), want) ||
			errors.Is(err, ErrMissing) != strings.Contains(want, "does not exist yet") {
			t.Errorf("%s\n got %v\nwant %q", text, err, want)
		}
	}
}

// TestDigestIsStable checks that digests of variables are those that earlier releases persisted. Otherwise an upgrade
// would restart the tasks whose templates print the time or random values.
func TestDigestIsStable(t *testing.T) {
	tpl := Template{Text: `{{ nomadVar "kv/app" }}{{ nomadVarList "kv/a" }}`}
	got, err := tpl.Render(t.Context(), readVariables)
	sum := sha256.Sum256([]byte(`[{"Text":` + strconv.Quote(tpl.Text) + `,"Left":"","Right":"","Strict":false}]
["variable",["kv/app"],{"password":"two"}]
["variables",["kv/a"],[{"Path":"kv/app","Namespace":"shop","Items":{"password":"two"}}]]
`))
	if want := hex.EncodeToString(sum[:16]); err != nil || got.Digest != want {
		t.Errorf("digest %s, %v, want %s", got.Digest, err, want)
	}
}
