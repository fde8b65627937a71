package config

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the pages of docs that are made from tables anew")

// TestConfigurationPage keeps docs/reference/configuration.md equal to the table of keys.
func TestConfigurationPage(t *testing.T) {
	const path = "../../docs/reference/configuration.md"
	var b strings.Builder
	b.WriteString(`# Configuration

An agent reads HCL or JSON files and directories (` + "`--config`" + `, repeatable, later ones win), then the
environment, then its flags. ` + "`drover config validate`" + ` checks files; ` + "`dist/drover.hcl`" + ` and
` + "`dist/examples`" + ` are complete ones.

| key | flag | environment | meaning |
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
	live := append(liveKeys(), "ingress.certificate")
	for i := range live {
		live[i] = code("", live[i])
	}
	fmt.Fprintf(&b, reloadProse, strings.Join(live, ", "))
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
		t.Errorf("%s is stale: go test ./agent/config -run ConfigurationPage -rewrite", path)
	}
}

// TestLiveKeysExist guards the list of what Reload changes.
func TestLiveKeysExist(t *testing.T) {
	for _, path := range liveKeys() {
		if !slices.ContainsFunc(Keys(), func(k Key) bool { return k.Path == path }) {
			t.Errorf("%s is no key", path)
		}
	}
}

const reloadProse = `
## Devices

` + "`client { device \"vendor/type/name\" { … } }`" + ` blocks [declare devices](../operations.md#devices) that the
agent does not detect.

## Certificates

Each ` + "`ingress { certificate \"NAME\" { cert_file = \"…\" key_file = \"…\" } }`" + ` names two files in PEM, for
requests from outside. A client gets the first that is for the name that it asks for, else one that the cluster has
ordered for it, else the first of all. Files
that change are read again within seconds. Without any, a certificate that nobody trusts encrypts.

## Reloading

SIGHUP (` + "`systemctl reload drover`" + `) applies these keys at once: %s.

The log names what else has changed and needs a restart of the agent. A wrong file is refused, and the old configuration stays. On a terminal, SIGHUP ends the agent.
`
