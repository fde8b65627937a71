package config

import (
	"cmp"

	"github.com/drover-io/drover/state/site"
)

// noPublicAddress is the value of public_address that makes an agent forget the previous one.
const noPublicAddress = "none"

func siteKeys() []Key {
	return []Key{
		{"site", "DROVER_SITE", "site",
			"name of the network in which nodes reach this one at its own address; remembered; also the default " +
				"datacenter of a new node",
			func(c *Config) any { return &c.Site }},
		{"public_address", "DROVER_PUBLIC_ADDRESS", "public-address",
			`IPv4 address at which other sites reach this node, or "none"; remembered`,
			func(c *Config) any { return &c.PublicAddress }},
	}
}

// Location returns the configured site and public address.
func (c Config) Location() site.Location {
	l := site.Location{Site: c.Site, PublicAddress: c.PublicAddress}
	if l.Site == site.Default {
		l.Site = ""
	}
	if l.PublicAddress == noPublicAddress {
		l.PublicAddress = ""
	}
	return l
}

// WithLocation fills in the settings that are omitted from the location of an earlier start, and makes the site the
// default datacenter.
func (c Config) WithLocation(remembered site.Location) Config {
	c.Site, c.PublicAddress = cmp.Or(c.Site, remembered.Site), cmp.Or(c.PublicAddress, remembered.PublicAddress)
	l := c.Location()
	c.Site, c.PublicAddress = l.Site, l.PublicAddress

	if !c.SetsDatacenter() {
		c.Datacenter = cmp.Or(c.Site, c.Datacenter)
	}
	return c
}

// SetsDatacenter reports whether the datacenter is configured, as opposed to a default.
func (c Config) SetsDatacenter() bool {
	return c.origin["datacenter"] != "" || c.Datacenter != Default().Datacenter
}

func (v *validator) location() {
	l := v.c.Location()
	if err := site.CheckName(l.Site); err != nil {
		v.fail("site", "%s, not %.100q", err, l.Site)
	}
	if err := site.CheckPublicAddress(l.PublicAddress); err != nil {
		v.fail("public_address", "%s, not %.100q", err, l.PublicAddress)
	}

	key := "site"
	if l.Site == "" {
		key = "public_address"
	}
	switch {
	case l.IsZero():
	case !v.c.Secure:
		v.fail(key, "requires a secure cluster; create one with `drover up`, or run `drover operator secure` first")
	case v.c.Network.Transport == TransportRouted:
		v.fail(key, `cannot be used with network.transport = "routed", because traffic between sites needs WireGuard`)
	}
}
