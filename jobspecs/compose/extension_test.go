package compose

import (
	"path/filepath"
	"strings"
	"testing"
)

// extensionError returns the error of a project, with paths relative to its directory.
func extensionError(t *testing.T, files map[string]string) string {
	t.Helper()
	in := inputToApply(t, files)
	in.Environ = []string{"PORT=8000", "HOST=shop.example.com", "DB_PASSWORD=hunter2", "BASE=base.yml"}
	if _, err := Convert(t.Context(), in); err != nil {
		return filepath.ToSlash(strings.ReplaceAll(err.Error(), in.Dir+string(filepath.Separator), ""))
	}
	return ""
}

func TestInvalidExtension(t *testing.T) {
	const hosts = "hosts: [a.test]; port: 80; "
	for keys, want := range map[string]string{
		"port: 80; host: [a.test]":       `6: web.x-drover.host: unknown key; did you mean "hosts"?`,
		"replicas: 2":                    "5: web.x-drover.replicas: unknown key; the keys are allow_jobs, before, ",
		"x-hosts: [a.test]":              "5: web.x-drover.x-hosts: unknown key",
		"- hosts":                        "4: web.x-drover: is not a mapping",
		"hosts: a.test; tls: auto":       "5: web.x-drover.hosts: invalid value; write a list of host names",
		"hosts: [1]":                     "5: web.x-drover.hosts: invalid value; write a list of host names",
		"hosts: ['${UNSET}']":            "5: web.x-drover.hosts: invalid value; it is empty",
		"schedule: ${UNSET}":             "5: web.x-drover.schedule: invalid value; it is empty",
		"port: http":                     "5: web.x-drover.port: invalid value; write a number",
		"port: 65536":                    "5: web.x-drover.port: invalid value; write a number",
		"before: [a, b]":                 "5: web.x-drover.before: invalid value; write one string",
		"before: a; before_timeout: 600": "6: web.x-drover.before_timeout: invalid value; write a duration",
		"schedule: nightly":              `5: web.x-drover.schedule: "nightly" has 1 fields`,

		"schedule: '@daily'; time_zone: Mars":      "6: web.x-drover.time_zone: unknown time zone",
		"port: 80; hosts:; - a.test; - http://b":   `8: web.x-drover.hosts: invalid host name "http://b"`,
		"port: 80; hosts: ['a.test,b.test']":       `6: web.x-drover.hosts: `,
		"port: 80; hosts: ['${DB_PASSWORD}.test']": "6: web.x-drover.hosts: ${db_password} looks like a secret",
		"port: 80; hosts: [10.0.0.1]; tls: auto":   "6: web.x-drover.hosts: 10.0.0.1 cannot get a certificate",
		"port: 80; hosts: [a.internal, shop.com]": "6: web.x-drover.hosts: a.internal cannot get a certificate by " +
			"default, unlike the other host names: choose tls: auto",
		"port: 80; hosts: ['*.a']; redirect: [b]": "6: web.x-drover.hosts: redirect targets the first host",
		"port: 80; redirect: [b]":                 "6: web.x-drover.redirect: has no effect without hosts",
		hosts + "tls: yes":                        `7: web.x-drover.tls: invalid TLS mode "yes"`,
		hosts + "check_path: health":              `7: web.x-drover.check_path: invalid check path "health"`,
		hosts + "redirect: [A.test]":              "7: web.x-drover.redirect: a.test is listed twice",
		hosts + "schedule: '@daily'":              "7: web.x-drover.schedule: a scheduled service takes no requests",

		"hosts: [a.test]":    "4: web.x-drover: needs the container's port",
		"redirect: [a.test]": "5: web.x-drover.redirect: has no effect without hosts",
		"tls: auto":          "5: web.x-drover.tls: has no effect without hosts",
		"time_zone: UTC":     "5: web.x-drover.time_zone: has no effect without schedule",
		"before_timeout: 1m": "5: web.x-drover.before_timeout: has no effect without before",
	} {
		text := "services:\n  web:\n    image: x\n    x-drover:\n      " + strings.ReplaceAll(keys, "; ", "\n      ")
		got := extensionError(t, map[string]string{"compose.yml": text})
		if !strings.HasPrefix(got, "compose.yml:"+want) || strings.ContainsAny(got, "\n\x00") {
			t.Errorf("%s:\n got %q\nwant %s", keys, got, want)
		}
	}
}

func TestMisplacedExtension(t *testing.T) {
	const routed = "x-drover: {hosts: [a.test], port: 80}"
	for lines, want := range map[string]string{
		"x-drover: {}":                         "4: x-drover: unknown key",
		"volumes:\n  v:\n    x-drover: {a: b}": "6: volumes.v.x-drover.a: unknown key",
		"networks: {default: {x-drover: {}}}":  "4: networks.default.x-drover: unknown key",
		"    deploy:\n      " + routed:         "5: web.deploy.x-drover: unknown key",
		"    hosts: [a.test]":                  `4: unknown key "hosts" in services.web; move it below x-drover`,
		"    drover: {}":                       `4: unknown key "drover" in services.web; did you mean "x-drover"?`,

		"    network_mode: none\n    " + routed:            "5: web.x-drover: the service has no network",
		"    labels: [traefik.enable=true]\n    " + routed: "5: web.x-drover.hosts: the service also has routes",
		"    " + routed + "\n  worker: {extends: web}":     "4: worker.x-drover.hosts: a.test is also a host name",
		"    expose: [80, 81]\n    x-drover: {hosts: [a]}": "5: web.x-drover: needs the container's port",
	} {
		got := extensionError(t, map[string]string{"compose.yml": "services:\n  web:\n    image: x\n" + lines})
		if !strings.HasPrefix(got, "compose.yml:"+want) {
			t.Errorf("%s:\n got %s\nwant %s", lines, got, want)
		}
	}
}

func TestPositionOfExtension(t *testing.T) {
	const (
		good = "services:\n  web:\n    image: x\n    x-drover:\n      port: 80\n      hosts: [a.test]\n"
		bad  = good + "      prot: 80\n"
	)
	for _, c := range []struct{ name, main, override, other, want string }{
		{name: "anchor", want: "compose.yml:2",
			main: "x-a: &a\n  prot: 80\nservices:\n  web: {image: x, x-drover: *a}"},
		{name: "merges", want: "compose.yml:4",
			main: "x-a: &a {image: x}\nx-b: &b\n  x-drover:\n    prot: 80\nservices:\n  web: {<<: [*a, *b]}"},
		{name: "merge in the key", want: "compose.yml:1",
			main: "x-a: &a {prot: 80}\nservices:\n  web:\n    image: x\n    x-drover: {<<: *a, port: 80}"},
		{name: "dots", want: "compose.yml:7", main: strings.Replace(bad, "web", "my.web", 1)},
		{name: "second document", want: "compose.yml:14", main: good + "---\n" + bad},
		{name: "override", want: "compose.override.yml:7", main: good, override: bad},
		{name: "overridden", want: "compose.yml:7", main: bad, override: good},
		{name: "overridden list", want: "compose.yml:6",
			main: strings.Replace(good, "a.test", "a..test", 1), override: good},
		{name: "override of another type", want: "compose.override.yml:6",
			main: good, override: strings.Replace(good, "[a.test]", "b.test", 1)},
		{name: "extends", want: "sub/base.yml:7", other: bad,
			main: "services:\n  a: {extends: {file: 'sub/${BASE}', service: web}, x-drover: {port: 81}}"},
		{name: "extends with dots", want: "compose.yml:2",
			main: "services:\n  a: {extends: a.b, x-drover: {hosts: [a]}}\n  a.b: {image: x}"},
		{name: "include", want: "sub/base.yml:7", main: "include: [sub/base.yml]", other: bad},
		{name: "long include", want: "sub/base.yml:7", main: "include: [{path: [sub/base.yml]}]", other: bad},
	} {
		files := map[string]string{"compose.yml": c.main, "sub/base.yml": c.other}
		if c.override != "" {
			files["compose.override.yml"] = c.override
		}
		if got := extensionError(t, files); !strings.HasPrefix(got, c.want+": ") {
			t.Errorf("%s: got %s, want it at %s", c.name, got, c.want)
		}
	}
}

func TestMisspelledExtension(t *testing.T) {
	r, err := convertKeys(t, t.TempDir(), "x-drovr: {port: 80}, x-other: 1")
	if want := "a.x-drovr: is ignored; did you mean x-drover?"; err != nil || !strings.Contains(notesText(r), want) {
		t.Errorf("got %v, want the note %q", err, want)
	}
}
