package templates

import (
	"errors"
	"strings"
	"testing"
)

// readVariables is a Read that serves a fixed set of variables.
func readVariables(function string, args ...string) (any, error) {
	all := []Variable{
		{Path: "app/db", Items: map[string]string{"user": "bob", "password": "pä$$"}},
		{Path: "app/port", Items: map[string]string{"value": "80"}},
		{Path: "app/x/y", Items: map[string]string{"value": "deep"}},
		{Path: "kv/app", Items: map[string]string{"password": "two"}},
	}
	var below []Variable
	for _, v := range all {
		if function == "variable" && v.Path == args[0] {
			return v.Items, nil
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
	} {
		got, err := Template{Text: text}.Render(t.Context(), readVariables)
		if err != nil || string(got.Text) != want {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got.Text, err, want)
		}
	}
	for text, want := range map[string]string{
		`{{ with nomadVar "app" }}{{ end }}`:            "variable app does not exist yet; create it in the job's namespace with `drover var put app`",
		`{{ key "no" }}`:                                "does not exist yet",
		`{{ with secret "kv/data/no" }}{{ end }}`:       "variable kv/no does not exist yet",
		`{{ with secret "pki/issue" "cn=a" }}{{ end }}`: "Vault writes and parameters are not supported",
		`{{ 1 | toUpper }}`:                             "expected a string, got 1",
	} {
		_, err := Template{Text: text}.Render(t.Context(), readVariables)
		if err == nil || !strings.Contains(err.Error(), want) ||
			errors.Is(err, ErrMissing) != strings.Contains(want, "does not exist yet") {
			t.Errorf("%s\n got %v\nwant %q", text, err, want)
		}
	}
}
