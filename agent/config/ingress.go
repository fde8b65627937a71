package config

import (
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// Ingress is the ingress block: how requests from outside are answered.
type Ingress struct {
	Certificates []Certificate // the first also for names that none has
	Address      string        // IPv4, which one of the nodes that name it answers at; "" means none
	// TrustedProxies are addresses and networks of load balancers in front of the nodes: they say who a client is.
	TrustedProxies []string
	ACME           ACME
}

// ACME is the acme block: where a server orders certificates while it leads.
type ACME struct {
	Email     string
	Directory string // URL; "" means Let's Encrypt
	CAFile    string
}

// acme says what is wrong with the acme block.
func (k *checker) acme() {
	c := k.c.Ingress.ACME
	if u, err := url.Parse(c.Directory); c.Directory != "" && (err != nil || u.Scheme != "https" || u.Host == "") {
		k.fail("ingress.acme.directory", "want a URL such as https://ca.example.com/acme/directory, not %q",
			c.Directory)
	}
	if c.Email != "" && (strings.Count(c.Email, "@") != 1 || strings.ContainsAny(c.Email, " ,<:")) {
		k.fail("ingress.acme.email", "want one address such as ops@example.com, not %q", c.Email)
	}
	if c.CAFile != "" && !filepath.IsAbs(c.CAFile) {
		k.fail("ingress.acme.ca_file", "want the absolute path of a file in PEM, not %q", c.CAFile)
	}
}

// Certificate is a certificate block: two files in PEM, which are read again when they change.
type Certificate struct {
	Name     string // for people
	CertFile string // with the certificates that vouch for it
	KeyFile  string
}

// certificate decodes a certificate block. The same one in a later file replaces it.
func (d *decoder) certificate(block *hcl.Block) {
	c := Certificate{Name: block.Labels[0]}
	attrs, _ := d.inside(block.Body, []string{"cert_file", "key_file"})
	d.take(attrs, "cert_file", &c.CertFile)
	d.take(attrs, "key_file", &c.KeyFile)
	all := slices.Clone(d.cfg.Ingress.Certificates)
	if at := slices.IndexFunc(all, func(o Certificate) bool { return o.Name == c.Name }); at >= 0 {
		all[at] = c
	} else {
		all = append(all, c)
	}
	d.cfg.Ingress.Certificates = all
	d.cfg.origin["ingress.certificate."+c.Name] = place(block.DefRange)
}

// Trusted are those that may say who their clients are.
func (i Ingress) Trusted() (all []netip.Prefix) {
	for _, text := range i.TrustedProxies {
		if p, err := network(text); err == nil { // Validate has read it
			all = append(all, p)
		}
	}
	return all
}

// network reads an address or a network.
func network(text string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	return netip.ParsePrefix(text)
}

// ingress says what is wrong with the ingress block.
func (k *checker) ingress() {
	for _, text := range k.c.Ingress.TrustedProxies {
		if _, err := network(text); err != nil {
			k.fail("ingress.trusted_proxies", "want addresses or networks such as 192.0.2.0/24, not %q", text)
		}
	}
	if text := k.c.Ingress.Address; text != "" {
		if a, err := netip.ParseAddr(text); err != nil || !a.Is4() || a.IsUnspecified() || a.IsMulticast() {
			k.fail("ingress.address", "want a free IPv4 address of the network that the nodes are on, not %q", text)
		}
	}
	for _, c := range k.c.Ingress.Certificates {
		for _, f := range [][2]string{{"cert_file", c.CertFile}, {"key_file", c.KeyFile}} {
			if !filepath.IsAbs(f[1]) {
				k.fail("ingress.certificate."+c.Name, "want %s, the absolute path of a file in PEM, not %q", f[0], f[1])
			}
		}
	}
}
