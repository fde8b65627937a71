package config

import (
	"strings"
	"testing"
)

func withACME(t *testing.T, text string) Config {
	t.Helper()
	c := Dev()
	c.Name = "a"
	d := &decoder{cfg: &c}
	d.file("a.json", []byte(`{"ingress": {"acme": {`+text+`}}}`))
	if len(d.problems) > 0 {
		t.Fatal(d.problems)
	}
	return c
}

func TestACMEValidation(t *testing.T) {
	const webhook = `"dns": {"provider": "webhook", "url": "http://127.0.0.1/dns", `
	for text, want := range map[string]string{
		`"dns": {"provider": "cloudflare", "secret_variable": "acme/dns#token", "wildcards": ["*.A.test"]}`: "",
		`"dns": {"provider": "rfc2136", "server": "[::1]:53", "tsig_key": "k", "secret_file": "/k"}`:        "",
		`"eab": {"key_id": "k", "hmac_key_file": "/k"}`:                                                     "",

		`"eab": {"key_id": "k"}`:                                      "hmac_key_file",
		`"eab": {"key_id": "k", "hmac_key_file": "hunter2"}`:          "must be an absolute path",
		`"max_orders": 1`:                                             "max_orders",
		`"dns": {"wildcards": ["*.a.test"]}`:                          "is required in the dns block",
		`"dns": {"provider": "route53"}`:                              "must be one of cloudflare, rfc2136, webhook",
		`"dns": {"provider": "cloudflare"}`:                           "is required, unless secret_variable is set",
		`"dns": {"provider": "rfc2136"}`:                              "must be HOST or HOST:PORT",
		`"dns": {"provider": "webhook", "url": "http://a:hunter2@b"}`: "without a user name or password",
		webhook + `"wildcards": ["*.com"]}`:                           "must be wildcards such as",
		webhook + `"wildcards": ["*.a.test"], "domains": ["b.test"]}`: "is in none of the domains",
		webhook + `"resolvers": ["a:b"]}`:                             "must be HOST or HOST:PORT",
		webhook + `"propagation_delay": "1h"}`:                        "must be between 0s and 30m",
	} {
		c := withACME(t, text)
		if err := c.Validate(); (err == nil) != (want == "") ||
			err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestACMEDigest(t *testing.T) {
	const dns = `"dns": {"provider": "cloudflare", `
	a := withACME(t, dns+`"secret_file": "/a", "wildcards": ["*.a.test", "*.b.test"]}`)
	same := withACME(t, dns+`"secret_file": "/b", "wildcards": ["*.B.test", "*.a.test"]}`)
	other := withACME(t, dns+`"secret_file": "/a", "wildcards": ["*.a.test"]}`)
	same.Server.Enabled = false // the role of a secure cluster's member is not in its files
	if a.ACMEDigest() != same.ACMEDigest() || a.ACMEDigest() == other.ACMEDigest() || Dev().ACMEDigest() != "" {
		t.Errorf("digests: %q, %q, %q, %q", a.ACMEDigest(), same.ACMEDigest(), other.ACMEDigest(), Dev().ACMEDigest())
	}
	if merged, _, restart := Reload(other, other, a); merged.ACMEDigest() != a.ACMEDigest() || len(restart) > 0 {
		t.Errorf("a reload leaves %q", restart)
	}
}
