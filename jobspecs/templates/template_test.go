package templates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// readFromMap returns a Read that looks up values in m.
func readFromMap(m map[string]string) Read {
	return func(function string, args ...string) (any, error) {
		switch v, ok := m[args[0]]; {
		case function == "file":
			return "content of " + args[0], nil
		case !ok:
			return nil, nil
		default:
			return v, nil
		}
	}
}

func TestRender(t *testing.T) {
	env := readFromMap(map[string]string{"PORT": "80", "meta.rack": "r7", "JSON": `{"a":{"b":[1,2.5]},"t":"<x>"}`, "EMPTY": ""})
	for text, want := range map[string]string{
		``:                                     ``,
		`listen {{ env "PORT" }};`:             `listen 80;`,
		`{{ env "meta.rack" }}{{ env "NO" }}.`: `r7.`,
		`{{ envOrDefault "NO" "x" }}{{ envOrDefault "EMPTY" "y" }}`: `x`,
		`${NOMAD_PORT_http} $${x} %{y}`:                             `${NOMAD_PORT_http} $${x} %{y}`,
		"a\r\nb":                                                    "a\r\nb",
		`{{ with $d := env "JSON" | parseJSON }}{{ index $d.a.b 1 }}{{ $d.t | toJSON }}{{ end }}`:               `2.5"\u003cx\u003e"`,
		`{{ (env "JSON" | parseJSON).a | toYAML }}`:                                                             "b:\n- 1\n- 2.5",
		`{{ (env "JSON" | parseJSON).t | toUnescapedJSON }}`:                                                    `"<x>"`,
		`{{ sprig_dict "a" 1 | toTOML }}`:                                                                       `a = 1`,
		`{{ "a: [1, x]" | parseYAML | toJSON }}`:                                                                `{"a":[1,"x"]}`,
		`{{ (parseJSON "{}").nothing }}`:                                                                        `<no value>`,
		`{{ "aGk=" | base64Decode }}{{ "hi" | base64Encode }}`:                                                  `hiaGk=`,
		`{{ range $i := loop 3 }}{{ $i }}{{ end }}{{ range loop 5 7 }}{{ . }}{{ end }}`:                         `01256`,
		`{{ range "a,b" | split "," }}[{{ . }}]{{ else }}none{{ end }}`:                                         `[a][b]`,
		`{{ "a b" | split " " | join "+" }}{{ "x" | toUpper }}{{ "ab cd" | toTitle }}`:                          `a+bXAb Cd`,
		`{{ 10 | subtract 2 }} {{ 10 | divide 4 }} {{ add 1 2.5 }} {{ modulo 3 10 }}`:                           `8 2 3.5 1`,
		`{{ "x1" | regexReplaceAll "[0-9]" "y" }}{{ "x" | regexMatch "^x$" }}`:                                  `xytrue`,
		`{{ "a\n\nb" | indent 2 }}`:                                                                             "  a\n\n  b",
		`{{ "1" | parseInt | add 1 }}{{ "" | parseBool }}`:                                                      `2false`,
		`{{ if in (sprig_list 1 2) 2 }}y{{ end }}{{ if "abc" | contains "b" }}y{{ end }}`:                       `yy`,
		`{{ containsAll (sprig_list "a") (sprig_list "a" "b") }}`:                                               `true`,
		`{{ scratch.Set "k" 1 }}{{ scratch.Get "k" }}{{ scratch.MapSet "m" "b" 2 }}{{ scratch.MapValues "m" }}`: `1[2]`,
		`{{ define "t" }}<{{ . }}>{{ end }}{{ template "t" 1 }}{{ executeTemplate "t" 2 }}`:                     `<1><2>`,
		`{{ "hello" | sprig_trunc 2 }}{{ sprig_default "d" "" }}{{ sprig_repeat 2 "ab" }}`:                      `hedabab`,
		`{{ "x" | sha256Hex | sprig_trunc 4 }} {{ "x" | md5sum | sprig_trunc 4 }}`:                              `2d71 9dd4`,
		`{{ range $i, $n := loop "2" (parseInt "4") }}{{ $i }}:{{ $n }} {{ end }}{{ loop 3 1 }}`:                `0:2 1:3 []`,
		`{{ dict "a" "x" "t" (dict "b" "y") | toTOML }}`:                                                        "a = \"x\"\n\n[t]\n  b = \"y\"",
		`{{ "a=1,b,c=" | splitToMap "," "=" }}`:                                                                 `map[a:1 c:]`,
		`{{ env "NO" | default "d" | quote }} {{ slice "abc" 1 }} {{ "-a-" | trim "-" }}`:                       `"d" bc a`,
		`{{ spew_sprintf "%#v" 1 }}{{ spew_dump 1 }}{{ spew_printf "%v" 1 }} {{ spew_sdump "a" }}`:              "(int)1 (string) (len=1) \"a\"\n",
		`{{ "a: [yes, {b: 1}]" | parseYAML | toJSON }}`:                                                         `{"a":[true,{"b":1}]}`,
		`{{ scratch.MapValues "m" }} {{ scratch.Key "m" }}`:                                                     `[] false`,
		`{{ file "local/x" }}`:                                                            `content of local/x`,
		`{{ sprig_dict "a/b" 1 "c" 2 | explodeMap | toJSON }}`:                            `{"a":{"b":1},"c":2}`,
		`{{ $a := sprig_dict "a" 1 }}{{ mergeMap $a (sprig_dict "a" 2 "b" 3) | toJSON }}`: `{"a":1,"b":3}`,
	} {
		got, err := Template{Text: text}.Render(t.Context(), env)
		if err != nil || string(got.Text) != want {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got.Text, err, want)
		}
		if problems := Check(Template{Text: text}); len(problems) > 0 {
			t.Errorf("%s: %v", text, problems)
		}
	}
	got, err := Template{Text: `[[ env "PORT" ]] {{ x }}`, Left: "[[", Right: "]]"}.Render(t.Context(), env)
	if want := "80 {{ x }}"; err != nil || string(got.Text) != want {
		t.Errorf("got %q, %v, want %q", got.Text, err, want)
	}
	got, err = Template{Text: `__env "PORT" __`, Left: "__", Right: "__"}.Render(t.Context(), env)
	if err != nil || string(got.Text) != "80" {
		t.Errorf("got %q, %v, want 80", got.Text, err)
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	if a, b, c := timestamp(at), timestamp(at, "unix"), timestamp(at, "2006"); a != "2026-01-02T03:04:05Z" ||
		b != "1767323045" || c != "2026" {
		t.Errorf("timestamps %s %s %s", a, b, c)
	}
}

// TestRenderErrors checks that errors include the line, and that templates that could crash the agent are stopped.
func TestRenderErrors(t *testing.T) {
	errUnavailable := errors.New("source unavailable")
	failingRead := func(string, ...string) (any, error) { return nil, errUnavailable }
	for text, want := range map[string]string{
		"a\n{{ mustEnv \"X\" }}":            "line 2: <mustEnv \"X\">: error calling mustEnv: X is not set",
		`{{ "x" | parseJSON }}`:             "invalid character 'x'",
		`{{ divide 0 1 }}`:                  "division by zero",
		`{{ "1" | add 1 }}`:                 `"1" is a string, not a number`,
		`{{ range loop 2000000 }}{{ end }}`: "more than 200000 iterations",
		`{{ define "a" }}{{ template "a" }}{{ template "a" }}{{ end }}{{ template "a" }}`: "exceeded maximum template depth",
		`{{ define "a" }}{{ executeTemplate "a" }}{{ end }}{{ template "a" }}`:            "check for infinite recursion",
		`{{ sprig_repeat 1000000000 "x" }}`:                                               "1000000000 exceeds the limit of 100000",
		`{{ sprig_until 1000000000 }}`:                                                    "exceeds the limit",
		`{{ sprig_seq 1 1000000000 }}`:                                                    "exceeds the limit",
		`{{ range loop 100000 }}{{ sprig_repeat 100 "x" }}{{ end }}`:                      "more than 8 MiB",
	} {
		got, err := Template{Text: text}.Render(t.Context(), readFromMap(nil))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n got %.80q, %v\nwant %q", text, got.Text, err, want)
		}
	}
	if _, err := (Template{Text: `{{ (parseJSON "{}").x }}`, Strict: true}).Render(t.Context(), failingRead); err == nil {
		t.Error("want an error for a missing key")
	}
	if _, err := (Template{Text: `{{ env "X" }}`}).Render(t.Context(), failingRead); !errors.Is(err, errUnavailable) {
		t.Errorf("error does not wrap its cause: %v", err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (Template{Text: `{{ range loop 5000 }}{{ end }}`}).Render(canceled, failingRead); err == nil {
		t.Error("want an error after the context is canceled")
	}
}

// TestDigest checks that the digest depends on the template and the data that it reads, and not on its output.
func TestDigest(t *testing.T) {
	text := `{{ env "A" }} {{ sprig_uuidv4 }}`
	digest := func(text string, env map[string]string) string {
		got, err := Template{Text: text}.Render(t.Context(), readFromMap(env))
		if err != nil {
			t.Fatal(err)
		}
		return got.Digest
	}
	first := digest(text, map[string]string{"A": "1", "B": "1"})
	if again := digest(text, map[string]string{"A": "1", "B": "2"}); again != first {
		t.Error("digest changed although the values did not")
	}
	for name, other := range map[string]string{"value": digest(text, map[string]string{"A": "2"}),
		"no value": digest(text, nil), "text": digest(text+" ", map[string]string{"A": "1"})} {
		if other == first {
			t.Errorf("%s changed, but the digest did not", name)
		}
	}
}

func TestCheck(t *testing.T) {
	const never = ", so the template cannot be rendered"
	for text, want := range map[string][]string{
		"{{ with nomadVar 1 }}\n{{ .a }}{{ caLeaf 1 }}\n{{ end }}{{ if (pkiCert 1) }}{{ end }}": {
			"error 2 caLeaf: caLeaf requests a certificate from Consul",
			"error 3 pkiCert: pkiCert requests a certificate from Vault",
		},
		"\n{{ toJSOM 1 }}":                      {"error 2 toJSOM: unknown function toJSOM, did you mean toJSON?"},
		"a\nb {{ if }}":                         {"error 2 : missing value for if"},
		"{{ if true }}\n":                       {"error 2 : unexpected EOF"},
		`{{ _step }}`:                           {"error 1 _step: unknown function _step"},
		`{{ "x" | writeToFile "/etc/passwd" }}`: {"error 1 writeToFile: writeToFile is not allowed"},
		`{{ expandenv "$HOME" }}`:               {"error 1 expandenv: expandenv is not allowed"},

		"\n{{ secret `pki/issue/web` `cn=a` }}":        {"warning 2 secret: secret with arguments writes to Vault"},
		`{{ "cn=a" | secret "pki/issue/web" }}`:        {"warning 1 secret: secret with arguments writes to Vault"},
		`{{ secret "database/creds/app" }}`:            {`warning 1 secret: secret "database/creds/app" asks Vault to generate`},
		`{{ secret "kv/app?x=1" }}`:                    {`warning 1 secret: secret "kv/app?x=1": the only supported parameter`},
		`{{ service "web|healthy" }}`:                  {`warning 1 service: service "web|healthy": unknown health filter`},
		`{{ service "web?peer=b" }}`:                   {`warning 1 service: service "web?peer=b": peer=b is not supported`},
		`{{ keyOrDefault "a" }}`:                       {"warning 1 keyOrDefault: the number of arguments of keyOrDefault must be 2, not 1"},
		`{{ with service "web" }}{{ .Port }}{{ end }}`: {"warning 1 Port: a list has no field .Port" + never},
		`{{ (secret "kv/a").password }}`:               {"warning 1 password: the field .password does not exist" + never},
		"{{ range $i, $s := nomadService `web` }}\n{{ $s.ServiceMeta.a }}{{ end }}": {
			"warning 2 ServiceMeta: the field .ServiceMeta does not exist" + never + "; the fields are ID, Name, Node,",
		},
		`{{ range service "a" | byTag }}{{ (index . 0).IP }}{{ end }}`: {"warning 1 IP: the field .IP does not exist"},

		`{{ (secret "kv/creds/app").Data.data.a.b }}`:                                          nil,
		`{{ $s := service "a" }}{{ $s = index $s 0 }}{{ $s.Port }}`:                            nil,
		`{{ $s := node }}{{ range $s := service "a" }}{{ $s.Port }}{{ end }}{{ $s.Services }}`: nil,
		`{{ $f := printf "%999999s" "a" }}{{ replaceAll "" $f $f }}{{ toLower "A" | print }}`:  nil,
	} {
		var got []string
		for _, p := range Check(Template{Text: text}) {
			severity := map[bool]string{true: "warning", false: "error"}[p.Warning]
			got = append(got, fmt.Sprintf("%s %d %s: %s", severity, p.Line, p.Name, p.Message))
		}
		if !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("%q:\n got %q\nwant %q", text, got, want)
		}
	}
}
