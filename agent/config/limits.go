package config

// Limits is the limits block, which limits the open connections per client address. 0 means no limit.
type Limits struct {
	HTTPMaxConnsPerClient    int // to the HTTP API
	RPCMaxConnsPerClient     int // to the peer port, before the client has authenticated
	IngressMaxConnsPerClient int // to each ingress port
}

// defaultLimits returns limits that allow for many users behind one NAT address.
func defaultLimits() Limits {
	return Limits{HTTPMaxConnsPerClient: 1024, RPCMaxConnsPerClient: 1024, IngressMaxConnsPerClient: 4096}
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
	}
}

func (v *validator) limits() {
	for _, key := range limitKeys() {
		if n := *key.field(&v.c).(*int); n < 0 {
			v.fail(key.Path, "must be a number of connections, or 0 for no limit, not %d", n)
		}
	}
}
