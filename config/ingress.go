package config

import (
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
)

// Ingress is the ingress block, which configures the reverse proxy for external traffic.
type Ingress struct {
	Certificates []Certificate // the first is also the fallback for other host names
	Address      string        // floating IPv4 address shared by the nodes that set it; "" means none
	// TrustedProxies lists the addresses and CIDR ranges of load balancers that may report a client's IP address.
	TrustedProxies []string
	ACME           ACME
	ACMEDNS        ACMEDNS // the dns block inside the acme block
}

// Certificate is a certificate block. It names two PEM files, which are reloaded when they change.
type Certificate struct {
	Name     string // used only in messages
	CertFile string // includes the intermediate certificates
	KeyFile  string
}

// certificate decodes a certificate block. It replaces an earlier block with the same label.
func (d *decoder) certificate(block *hcl.Block) {
	c := Certificate{Name: block.Labels[0]}
	attrs, _ := d.content(block.Body, []string{"cert_file", "key_file"})
	d.decodeAttr(attrs, "cert_file", &c.CertFile)
	d.decodeAttr(attrs, "key_file", &c.KeyFile)
	all := slices.Clone(d.cfg.Ingress.Certificates)
	if at := slices.IndexFunc(all, func(o Certificate) bool { return o.Name == c.Name }); at >= 0 {
		all[at] = c
	} else {
		all = append(all, c)
	}
	d.cfg.Ingress.Certificates = all
	d.cfg.origin["ingress.certificate."+c.Name] = position(block.DefRange)
}

// Trusted returns TrustedProxies as prefixes.
func (i Ingress) Trusted() (all []netip.Prefix) { return parsePrefixes(i.TrustedProxies) }

func parsePrefixes(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, err := parseAddrOrPrefix(text); err == nil { // checked by Validate
			all = append(all, p)
		}
	}
	return all
}

// parseAddrOrPrefix parses an IP address or a CIDR range.
func parseAddrOrPrefix(text string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	return netip.ParsePrefix(text)
}

// ingress validates the ingress block.
func (v *validator) ingress() {
	for _, text := range v.c.Ingress.TrustedProxies {
		if _, err := parseAddrOrPrefix(text); err != nil {
			v.fail("ingress.trusted_proxies", "must be IP addresses or CIDR ranges such as 192.0.2.0/24, not %q", text)
		}
	}
	if text := v.c.Ingress.Address; text != "" {
		if a, err := netip.ParseAddr(text); err != nil || !a.Is4() || a.IsUnspecified() || a.IsMulticast() {
			v.fail("ingress.address", "must be an unused IPv4 address in the nodes' subnet, not %q", text)
		}
	}
	for _, c := range v.c.Ingress.Certificates {
		for _, f := range [][2]string{{"cert_file", c.CertFile}, {"key_file", c.KeyFile}} {
			if !filepath.IsAbs(f[1]) {
				v.fail("ingress.certificate."+c.Name, "%s must be the absolute path of a PEM file, not %q", f[0], f[1])
			}
		}
	}
}
