package config

import (
	"net/netip"
)

// ConsulCatalog is the consul_catalog block, which configures the Consul-compatible HTTP API and DNS server.
type ConsulCatalog struct {
	Enabled           bool
	Address           string // IP address to listen on; "" means that of the HTTP API, and loopback
	HTTPPort, DNSPort int    // 0 disables the listener
	// AllowCIDRs lists the addresses and CIDR ranges outside the cluster that may read the catalog without a token.
	AllowCIDRs []string
}

func consulCatalogKeys() []Key {
	return []Key{
		{"consul_catalog.enabled", "DROVER_CONSUL_CATALOG", "",
			"serve the Consul-compatible catalog (default true); disable it on hosts that run Consul",
			func(c *Config) any { return &c.ConsulCatalog.Enabled }},
		{"consul_catalog.address", "", "",
			"IP address for the catalog (default: that of the HTTP API, and 127.0.0.1)",
			func(c *Config) any { return &c.ConsulCatalog.Address }},
		{"consul_catalog.http_port", "", "", "port for the catalog's HTTP API (default 8500); 0 disables it",
			func(c *Config) any { return &c.ConsulCatalog.HTTPPort }},
		{"consul_catalog.dns_port", "", "", "port for the catalog's DNS server (default 8600); 0 disables it",
			func(c *Config) any { return &c.ConsulCatalog.DNSPort }},
		{"consul_catalog.allow_cidrs", "", "",
			"addresses and CIDR ranges outside the cluster that may read the catalog without a token",
			func(c *Config) any { return &c.ConsulCatalog.AllowCIDRs }},
	}
}

// Allowed returns AllowCIDRs as prefixes.
func (c ConsulCatalog) Allowed() []netip.Prefix { return parsePrefixes(c.AllowCIDRs) }

// ExpectsCatalogPort reports whether it is a fault if a port of the catalog is in use. It is not for a default port of
// an agent whose API port is not the default, because such an agent usually shares its host with other agents.
func (c Config) ExpectsCatalogPort(port int) bool {
	defaults := Default()
	return c.Ports.HTTP == defaults.Ports.HTTP ||
		port != defaults.ConsulCatalog.HTTPPort && port != defaults.ConsulCatalog.DNSPort
}

func (v *validator) consulCatalog() {
	c := v.c.ConsulCatalog
	if _, err := netip.ParseAddr(c.Address); c.Address != "" && err != nil {
		v.fail("consul_catalog.address", "must be an IP address of this host, not %q", c.Address)
	}
	v.between("consul_catalog.http_port", c.HTTPPort, 0, 65535)
	v.between("consul_catalog.dns_port", c.DNSPort, 0, 65535)
	if c.HTTPPort != 0 && c.HTTPPort == c.DNSPort {
		v.fail("consul_catalog.dns_port", "%d is the same as %s: each listener needs its own port", c.DNSPort,
			v.c.describeKey("consul_catalog.http_port"))
	}
	for _, text := range c.AllowCIDRs {
		if _, err := parseAddrOrPrefix(text); err != nil {
			v.fail("consul_catalog.allow_cidrs", "must be IP addresses or CIDR ranges such as 192.0.2.0/24, not %q",
				text)
		}
	}
}
