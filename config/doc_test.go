package config

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the reference pages in docs")

// TestConfigurationPage checks that docs/reference/configuration.md matches Keys.
func TestConfigurationPage(t *testing.T) {
	const path = "../docs/reference/configuration.md"
	var b strings.Builder
	b.WriteString(`# Configuration

An agent reads its configuration from HCL or JSON files and directories (` + "`--config`" + `, repeatable), then from
environment variables, then from flags. Later sources override earlier ones. Check files with
` + "`drover config validate`" + `. See ` + "`dist/drover.hcl`" + ` and ` + "`dist/examples`" + ` for complete examples.

| key | flag | environment | description |
|---|---|---|---|
`)
	code := func(prefix, s string) string {
		if s == "" {
			return ""
		}
		return "`" + prefix + s + "`"
	}
	for _, k := range Keys() {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", code("", k.Path), code("--", k.Flag), code("", k.Env),
			strings.ReplaceAll(k.Meaning, "|", `\|`))
	}
	reloadable := append(reloadableKeys(), "client.host_volume", "ingress.certificate")
	for i := range reloadable {
		reloadable[i] = code("", reloadable[i])
	}
	fmt.Fprintf(&b, reloadProse, strings.Join(reloadable, ", "))
	if *rewrite {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != b.String() {
		t.Errorf("%s is stale: go test ./config -run ConfigurationPage -rewrite", path)
	}
}

// TestReloadableKeysExist checks that every reloadable key is in Keys.
func TestReloadableKeysExist(t *testing.T) {
	for _, path := range reloadableKeys() {
		if !slices.ContainsFunc(Keys(), func(k Key) bool { return k.Path == path }) {
			t.Errorf("%s is not a key", path)
		}
	}
}

const reloadProse = `
## Devices

` + "`client { device \"vendor/type/name\" { … } }`" + ` blocks [declare devices](devices.md#detected-and-declared-devices) that the
agent does not detect.

## Certificates

Each ` + "`ingress { certificate \"NAME\" { cert_file = \"…\" key_file = \"…\" } }`" + ` block names a PEM
certificate and key for ingress traffic. The proxy serves the first configured certificate that matches the requested
host name. If none matches, it serves the cluster's ACME certificate for that name, and otherwise the first configured
certificate. Changed files are reloaded within seconds. If there is no certificate at all, the proxy uses a self-signed
one.

## Reloading

SIGHUP (` + "`systemctl reload drover`" + `) applies these keys immediately: %s.

The agent logs any other changed keys, which require a restart. If a file is invalid, the agent rejects it and keeps its
current configuration. An agent that runs in a terminal exits on SIGHUP.
`
