package config

import "github.com/drover-io/drover/api/imageimport"

// Limits is the limits block. A number of connections applies to each client address, and 0 means no limit.
type Limits struct {
	HTTPMaxConnsPerClient    int // to the HTTP API
	RPCMaxConnsPerClient     int // to the peer port, before the client has authenticated
	IngressMaxConnsPerClient int // to each ingress port

	NamespaceImagesMB int // of the images that a namespace imports without image:write; 0 allows none
}

// defaultLimits returns limits that allow for many users behind one NAT address.
func defaultLimits() Limits {
	return Limits{HTTPMaxConnsPerClient: 1024, RPCMaxConnsPerClient: 1024, IngressMaxConnsPerClient: 4096,
		NamespaceImagesMB: imageimport.DefaultLimit >> 20}
}

func limitKeys() []Key {
	return []Key{
		{"limits.http_max_conns_per_client", "", "",
			"maximum HTTP API connections per client address (default 1024); 0 means unlimited",
			func(c *Config) any { return &c.Limits.HTTPMaxConnsPerClient }},
		{"limits.rpc_max_conns_per_client", "", "",
			"maximum unauthenticated connections to the RPC port per client address (default 1024); 0 means unlimited",
			func(c *Config) any { return &c.Limits.RPCMaxConnsPerClient }},
		{"limits.ingress_max_conns_per_client", "", "",
			"maximum connections per ingress port and client address, except trusted proxies (default 4096); 0 means " +
				"unlimited",
			func(c *Config) any { return &c.Limits.IngressMaxConnsPerClient }},
		{"limits.namespace_images_size", "", "",
			"size of the images that a namespace may import without image:write, in MiB or with a unit; set it on " +
				"all servers (default 10GiB); 0 allows none",
			func(c *Config) any { return (*mib)(&c.Limits.NamespaceImagesMB) }},
	}
}

func (v *validator) limits() {
	for _, key := range limitKeys() {
		if n, ok := key.field(&v.c).(*int); ok && *n < 0 {
			v.fail(key.Path, "must be a number of connections, or 0 for no limit, not %d", *n)
		}
	}
	v.between("limits.namespace_images_size", v.c.Limits.NamespaceImagesMB, 0, 1<<30)
}
