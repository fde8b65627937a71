package traefikfile

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

func include(_, path string) (string, error) {
	text, found := map[string]string{"/users": "# staff\nann:hash1\n\nbob:hash2\n", "a.pem": "A\n",
		"b.pem": "B\n"}[path]
	if !found {
		return "", fs.ErrNotExist
	}
	return text, nil
}

func TestParse(t *testing.T) {
	config, warnings, err := Parse(map[string]string{"a.yml": `
entryPoints: {web: {address: ":80"}}
http:
  routers:
    api: {rule: "Host({{ env "HOST" }})"}
  services:
    pages: {loadBalancer: {serversTransport: lax, servers: [{url: "https://pages:8443"}]}}
    nas: {loadBalancer: {servers: [{url: "http://nas"}]}}
  serversTransports:
    lax: {insecureSkipVerify: true}
  middlewares:
    Staff:
      basicAuth: {usersFile: /users, users: ["eve:hash3"]}
    zip: &zip
      compress: {}
    again: *zip
    strip:
      stripPrefixRegex: {regex: ["/v[0-9]{1,2}"]}
    hide:
      headers:
        stsSeconds: 31536000
        customResponseHeaders:
          Server:
    oops:
      errors: {status: ["500-599", 404], service: pages, statusRewrites: {404: 410}}
    token:
      headers:
        customRequestHeaders:
          X-Token: {{ env "TOKEN" }}
`, "b.toml": `
[http.middlewares.zip.compress]
[tcp.middlewares.lan.ipWhiteList]
sourceRange = ["10.0.0.0/8"]
[[tls.certificates]]
certFile = "x"
[tls.options.mtls.clientAuth]
caFiles = ["a.pem", "b.pem"]
`}, include)
	if err != nil {
		t.Fatal(err)
	}
	want := &state.TraefikConfig{Files: config.Files,
		Middlewares: state.TraefikDefinitions{
			"staff": {"basicauth.users": "ann:hash1,bob:hash2,eve:hash3"},
			"zip":   {"compress": "true"}, "again": {"compress": "true"},
			"strip": {"stripprefixregex.regex": "/v[0-9]{1,2}\n"},
			"hide":  {"headers.stsseconds": "31536000", "headers.customresponseheaders.server": ""},
			"oops":  {"errors.status": "500-599,404", "errors.service": "pages", "errors.statusrewrites.404": "410"},
			"token": {"go templating": ""}},
		TCPMiddlewares: state.TraefikDefinitions{"lan": {"ipwhitelist.sourcerange": "10.0.0.0/8"}},
		TLSOptions:     state.TraefikDefinitions{"mtls": {"clientauth.cafiles": "A\n\nB\n"}},
		Services: state.TraefikDefinitions{
			"pages": {"url": "https://pages:8443", "passhostheader": "", "insecureskipverify": "true"},
			"nas":   {"url": "http://nas", "passhostheader": "", "insecureskipverify": "false"}}}
	if diff := cmp.Diff(want, config); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{
		"a.yml: entrypoints is not used: it is not part of a dynamic configuration",
		"a.yml: http.routers is not used (api): only the services of jobs have routes",
		"b.toml: http.middlewares.zip is not used: an earlier file defines it",
		"b.toml: tls.certificates is not used: list certificate files in the ingress block of the agents' " +
			"configuration",
		"a.yml: http.services is not used (nas): only errors middlewares can refer to these services",
	}, warnings); diff != "" {
		t.Error(diff)
	}
}

func TestParseErrors(t *testing.T) {
	repeated := "x: &x " + strings.Repeat("a", 100_000) + "\nhttp: {middlewares: {a: {chain: {middlewares: [" +
		strings.Repeat("*x,", 20) + "]}}}}"
	for _, c := range [][3]string{
		{"a.json", "{}", "must end in"},
		{"a.yml", "http:\n  a: b\n c", "a.yml: yaml: line"},
		{"a.toml", "\n[http", "a.toml: line 2"},
		{"a.yml", "- a", "expected a Traefik dynamic configuration"},
		{"a.yml", "http: {middlewares: [a]}", "must map names to definitions"},
		{"a.yml", "http:\n{{ range $i := until 3 }}", "line 2: Go templates are not supported"},
		{"a.yml", "http: {middlewares: {a: {basicAuth: {usersFile: /gone}}}}",
			"http.middlewares.a: basicauth.usersfile: read /gone: file does not exist"},
		{"a.yml", "http: {middlewares: {a: {forwardAuth: {tls: {cert: a.pem, key: b.pem}}}}}", "cert and key: tls:"},
		{"a.yml", repeated, "definitions are larger than"},
		{"a.yml", strings.Repeat("#", state.MaxTraefikConfigBytes), "the limit is"},
	} {
		if _, _, err := Parse(map[string]string{c[0]: c[1]}, include); !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%s %.40q: got %v, want %q", c[0], c[1], err, c[2])
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("http: {middlewares: {a: {basicAuth: {usersFile: /users}}}, services: {a: {loadBalancer: {servers: [1]}}}}")
	f.Add("[tls.options.a.clientAuth]\ncaFiles = ['a.pem']")
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range []string{"a.yml", "a.toml"} {
			if config, _, err := Parse(map[string]string{name: text}, include); (config == nil) == (err == nil) {
				t.Errorf("got %v and %v", config, err)
			}
		}
	})
}
