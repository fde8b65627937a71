package config

// Limits is the limits block: how many connections one client address may have open. 0 means no limit.
type Limits struct {
	HTTPMaxConnsPerClient    int // to the API
	RPCMaxConnsPerClient     int // to the peer port, before the client has proven that it is a member
	IngressMaxConnsPerClient int // to each port of the ingress
}

// defaultLimits leave room for many users behind one NAT address.
func defaultLimits() Limits {
	return Limits{HTTPMaxConnsPerClient: 1024, RPCMaxConnsPerClient: 1024, IngressMaxConnsPerClient: 4096}
}

func limitKeys() []Key {
	return []Key{
		{"limits.http_max_conns_per_client", "", "", "API connections from one address (default 1024); 0 for no limit",
			func(c *Config) any { return &c.Limits.HTTPMaxConnsPerClient }},
		{"limits.rpc_max_conns_per_client", "", "",
			"unauthenticated connections from one address to the port for agents (default 1024); 0 for no limit",
			func(c *Config) any { return &c.Limits.RPCMaxConnsPerClient }},
		{"limits.ingress_max_conns_per_client", "", "",
			"connections to each ingress port from one address that is no trusted proxy (default 4096); 0 for no limit",
			func(c *Config) any { return &c.Limits.IngressMaxConnsPerClient }},
	}
}

func (k *checker) limits() {
	for _, key := range limitKeys() {
		if n := *key.field(&k.c).(*int); n < 0 {
			k.fail(key.Path, "want a number of connections, or 0 for no limit, not %d", n)
		}
	}
}
