package config

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// DNS providers.
const (
	DNSCloudflare = "cloudflare"
	DNSRFC2136    = "rfc2136"
	DNSWebhook    = "webhook"
)

const (
	maxACMEListed      = 1000
	maxACMEOrders      = 1_000_000
	maxPropagationTime = 30 * time.Minute
)

// ACME is the acme block. It selects the CA from which the leader orders certificates.
type ACME struct {
	Email     string
	Directory string // URL; "" means Let's Encrypt
	CAFile    string
	MaxOrders int // in three hours; 0 means 300

	EABKeyID          string // for external account binding
	EABKey            Credential
	VariableNamespace string // of the variables that hold credentials; "" means default
}

// Credential names the source of a secret. At most one field is set.
type Credential struct {
	File     string
	Variable string // PATH#ITEM, or PATH for a variable with one item
}

// ACMEDNS is the dns block. It configures DNS-01 challenges.
type ACMEDNS struct {
	Provider  string // a DNS constant; "" disables DNS-01
	Secret    Credential
	Domains   []string // validated with DNS-01, including their subdomains; empty means all
	Wildcards []string // ordered whether or not a job requests them

	Resolvers, Nameservers               []string
	PropagationDelay, PropagationTimeout time.Duration
	SkipPropagationCheck                 bool

	Server, TSIGKey, TSIGAlgorithm string // for RFC 2136
	URL, Username                  string // for the webhook; URL also overrides Cloudflare's
	Raw                            bool
}

func acmeKeys() []Key {
	key := func(name, meaning string, field func(*Ingress) any) Key {
		return Key{"ingress.acme." + name, "", "", meaning, func(c *Config) any { return field(&c.Ingress) }}
	}
	return []Key{
		key("email", "contact email address for the ACME account; set it on all servers",
			func(i *Ingress) any { return &i.ACME.Email }),
		key("directory", "ACME directory URL (default: Let's Encrypt); set it on all servers",
			func(i *Ingress) any { return &i.ACME.Directory }),
		key("ca_file", "PEM CA certificate for verifying a private ACME server; set it on all servers",
			func(i *Ingress) any { return &i.ACME.CAFile }),
		key("max_orders", "most orders in three hours (default: 300)",
			func(i *Ingress) any { return &i.ACME.MaxOrders }),
		key("variable_namespace", "namespace of the variables that hold ACME credentials (default: default)",
			func(i *Ingress) any { return &i.ACME.VariableNamespace }),
		key("eab.key_id", "key ID for external account binding", func(i *Ingress) any { return &i.ACME.EABKeyID }),
		key("eab.hmac_key_file", "file with the HMAC key for external account binding",
			func(i *Ingress) any { return &i.ACME.EABKey.File }),
		key("eab.hmac_key_variable", "variable with that key, as PATH#ITEM",
			func(i *Ingress) any { return &i.ACME.EABKey.Variable }),
		key("dns.provider", "provider for DNS-01 challenges: cloudflare, rfc2136 or webhook",
			func(i *Ingress) any { return &i.ACMEDNS.Provider }),
		key("dns.secret_file", "file with the provider's API token, TSIG secret or password",
			func(i *Ingress) any { return &i.ACMEDNS.Secret.File }),
		key("dns.secret_variable", "variable with that secret, as PATH#ITEM",
			func(i *Ingress) any { return &i.ACMEDNS.Secret.Variable }),
		key("dns.domains", "domains whose names use DNS-01; other names use HTTP-01 (default: all use DNS-01)",
			func(i *Ingress) any { return &i.ACMEDNS.Domains }),
		key("dns.wildcards", "wildcards whose certificates serve all namespaces",
			func(i *Ingress) any { return &i.ACMEDNS.Wildcards }),
		key("dns.resolvers", "resolvers for finding zones and their name servers (default: the machine's)",
			func(i *Ingress) any { return &i.ACMEDNS.Resolvers }),
		key("dns.nameservers", "servers on which to wait for a challenge's record (default: the zone's name servers)",
			func(i *Ingress) any { return &i.ACMEDNS.Nameservers }),
		key("dns.propagation_delay", "time between creating a record and checking it",
			func(i *Ingress) any { return &i.ACMEDNS.PropagationDelay }),
		key("dns.propagation_timeout", "how long to wait for a record after that (default: 2m)",
			func(i *Ingress) any { return &i.ACMEDNS.PropagationTimeout }),
		key("dns.skip_propagation_check", "wait only for propagation_delay",
			func(i *Ingress) any { return &i.ACMEDNS.SkipPropagationCheck }),
		key("dns.server", "name server that accepts RFC 2136 updates, as HOST or HOST:PORT",
			func(i *Ingress) any { return &i.ACMEDNS.Server }),
		key("dns.tsig_key", "name of the TSIG key", func(i *Ingress) any { return &i.ACMEDNS.TSIGKey }),
		key("dns.tsig_algorithm", "algorithm of the TSIG key (default: hmac-sha256)",
			func(i *Ingress) any { return &i.ACMEDNS.TSIGAlgorithm }),
		key("dns.url", "URL of the webhook, or of a proxy for Cloudflare's API",
			func(i *Ingress) any { return &i.ACMEDNS.URL }),
		key("dns.username", "user name for the webhook's basic authentication",
			func(i *Ingress) any { return &i.ACMEDNS.Username }),
		key("dns.raw", "send the challenge to the webhook instead of the record",
			func(i *Ingress) any { return &i.ACMEDNS.Raw }),
	}
}

// HasACME reports whether ACME is configured, which makes Traefik's certresolver tags request certificates.
func (i Ingress) HasACME() bool { return i.ACME != ACME{} || i.ACMEDNS.Provider != "" }

// Names returns Domains and Wildcards in canonical form.
func (d ACMEDNS) Names() (domains, wildcards []string) {
	canonical := func(texts []string) (names []string) {
		for _, text := range texts {
			name, _ := rule.ParseHost(text) // checked by Validate
			names = append(names, name)
		}
		return names
	}
	return canonical(d.Domains), canonical(d.Wildcards)
}

// ACMEDigest returns a short digest of the ACME settings that all servers should share, or "" if there are none. It
// omits the settings that may depend on the machine or contain a secret.
func (c Config) ACMEDigest() string {
	if !c.Ingress.HasACME() {
		return ""
	}
	a, d := c.Ingress.ACME, c.Ingress.ACMEDNS
	domains, wildcards := d.Names()
	slices.Sort(domains)
	slices.Sort(wildcards)
	sum := sha256.Sum256(fmt.Appendf(nil, "%#v", []any{a.Email, a.Directory, a.CAFile != "", a.MaxOrders, a.EABKeyID,
		a.EABKey.Variable, a.VariableNamespace, d.Provider, d.Secret.Variable, domains, wildcards, d.Server, d.TSIGKey,
		d.TSIGAlgorithm, d.Username, d.Raw}))
	return fmt.Sprintf("%x", sum[:4])
}

// acme validates the acme block.
func (v *validator) acme() {
	c := v.c.Ingress.ACME
	if u, err := url.Parse(c.Directory); c.Directory != "" && (err != nil || u.Scheme != "https" || u.Host == "") {
		v.fail("ingress.acme.directory", "must be a URL such as https://ca.example.com/acme/directory, not %q",
			c.Directory)
	}
	if c.Email != "" && (strings.Count(c.Email, "@") != 1 || strings.ContainsAny(c.Email, " ,<:")) {
		v.fail("ingress.acme.email", "must be a single email address such as ops@example.com, not %q", c.Email)
	}
	if c.CAFile != "" && !filepath.IsAbs(c.CAFile) {
		v.fail("ingress.acme.ca_file", "must be the absolute path of a PEM file, not %q", c.CAFile)
	}
	if c.MaxOrders != 0 {
		v.between("ingress.acme.max_orders", c.MaxOrders, 2, maxACMEOrders)
	}
	v.credential("ingress.acme.eab.hmac_key", c.EABKey, c.EABKeyID != "")
	if c.EABKeyID == "" && c.EABKey != (Credential{}) {
		v.fail("ingress.acme.eab.key_id", "is required with an HMAC key")
	}
	v.dnsProvider()
	v.dnsNames()
	v.dnsPropagation()
}

// credential validates the keys path_file and path_variable. The messages omit the values, in case one is the secret.
func (v *validator) credential(path string, c Credential, required bool) {
	name := path[strings.LastIndexByte(path, '.')+1:]
	variable, _, _ := strings.Cut(c.Variable, "#")
	switch {
	case c.File != "" && c.Variable != "":
		v.fail(path+"_file", "cannot be combined with %s_variable", name)
	case c.File != "" && !filepath.IsAbs(c.File):
		v.fail(path+"_file", "must be an absolute path")
	case c.Variable != "" && state.CheckVariablePath(variable) != nil:
		v.fail(path+"_variable", "must name a variable and its item, such as acme/dns#token")
	case required && c == Credential{}:
		v.fail(path+"_file", "is required, unless %s_variable is set", name)
	}
}

func (v *validator) dnsProvider() {
	const at = "ingress.acme.dns."
	d := v.c.Ingress.ACMEDNS
	v.oneOf(at+"provider", d.Provider, "", DNSCloudflare, DNSRFC2136, DNSWebhook)
	hasSecret := d.Secret != Credential{}
	v.credential(at+"secret", d.Secret, d.Provider == DNSCloudflare || d.TSIGKey != "" || d.Username != "")
	switch d.Provider {
	case "":
		if !reflect.DeepEqual(d, ACMEDNS{}) {
			v.fail(at+"provider", "is required in the dns block: cloudflare, rfc2136 or webhook")
		}
	case DNSRFC2136:
		v.dnsServers(at+"server", d.Server)
		if _, ok := dns.IsDomainName(d.TSIGKey); !ok && (hasSecret || d.TSIGKey != "") {
			v.fail(at+"tsig_key", "must be the name of the TSIG key")
		}
		v.oneOf(at+"tsig_algorithm", strings.TrimSuffix(d.TSIGAlgorithm, "."), "", "hmac-sha1", "hmac-sha224",
			"hmac-sha256", "hmac-sha384", "hmac-sha512")
	case DNSWebhook:
		if hasSecret && d.Username == "" {
			v.fail(at+"username", "is required with a secret, which is the password")
		}
	}
	if (d.URL != "" || d.Provider == DNSWebhook) && !isPlainURL(d.URL) {
		v.fail(at+"url", "must be an HTTP or HTTPS URL without a user name or password")
	}
}

func isPlainURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil
}

func (v *validator) dnsNames() {
	const at = "ingress.acme.dns."
	d := v.c.Ingress.ACMEDNS
	if len(d.Domains)+len(d.Wildcards) > maxACMEListed {
		v.fail(at+"domains", "may have at most %d entries together with wildcards", maxACMEListed)
		return
	}
	domains, wildcards := d.Names()
	for i, name := range domains {
		if !state.CertifiableWildcard("*.sub." + name) {
			v.fail(at+"domains", "must be domains such as example.com, not %q", d.Domains[i])
		}
	}
	for i, name := range wildcards {
		within := func(domain string) bool { return strings.HasSuffix(name, "."+domain) }
		if !state.CertifiableWildcard(name) {
			v.fail(at+"wildcards", "must be wildcards such as *.example.com, not %q", d.Wildcards[i])
		} else if len(domains) > 0 && !slices.ContainsFunc(domains, within) {
			v.fail(at+"wildcards", "%s is in none of the domains; add its domain to them", name)
		}
	}
}

func (v *validator) dnsPropagation() {
	const at = "ingress.acme.dns."
	d := v.c.Ingress.ACMEDNS
	v.dnsServers(at+"resolvers", d.Resolvers...)
	v.dnsServers(at+"nameservers", d.Nameservers...)
	if d.PropagationDelay < 0 || d.PropagationDelay > maxPropagationTime {
		v.fail(at+"propagation_delay", "must be between 0s and 30m, not %s", d.PropagationDelay)
	}
	if d.PropagationTimeout < 0 || d.PropagationTimeout > maxPropagationTime {
		v.fail(at+"propagation_timeout", "must be between 0s and 30m, not %s", d.PropagationTimeout)
	}
}

// dnsServers validates addresses of DNS servers.
func (v *validator) dnsServers(path string, addrs ...string) {
	for _, addr := range addrs {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			host, port = addr, "53"
		}
		_, ipErr := netip.ParseAddr(host)
		number, _ := strconv.Atoi(port)
		if number < 1 || number > 65535 || ipErr != nil && (host == "" || strings.ContainsAny(host, ":/ @")) {
			v.fail(path, "must be HOST or HOST:PORT, such as 192.0.2.53:53, not %q", addr)
		}
	}
}
