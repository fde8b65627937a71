package traefik

import (
	"math"
	"net/textproto"
	"time"
)

// IPStrategy selects the client's address from the X-Forwarded-For header of a trusted proxy.
type IPStrategy struct {
	Depth      int      `json:",omitempty"` // position from the right, starting at 1; overrides Excluded
	Excluded   []string `json:",omitempty"` // networks that are skipped from the right
	IPv6Subnet int      `json:",omitempty"` // reduces an IPv6 address to the first one of its subnet
}

// Source defines which requests share a limit. At most one field is set, and the zero value means each client.
type Source struct {
	Strategy *IPStrategy `json:",omitempty"`
	Header   string      `json:",omitempty"`
	Host     bool        `json:",omitempty"`
}

// AllowForwarded admits only requests whose forwarded client address is in one of the networks.
type AllowForwarded struct {
	Networks []string
	Strategy IPStrategy
}

// AllowHosts admits only requests for the given hosts.
type AllowHosts struct {
	Hosts   []string
	Headers []string `json:",omitempty"` // the first of these that a request has replaces its host
}

// InFlight limits the concurrent requests of each source at one node.
type InFlight struct {
	Amount int
	Source Source
}

// Buffering limits the size of bodies. 0 means no limit, or the default amount of memory.
type Buffering struct {
	MaxRequest  int64 `json:",omitempty"`
	MemRequest  int64 `json:",omitempty"`
	MaxResponse int64 `json:",omitempty"`
	MemResponse int64 `json:",omitempty"`
}

// Retry repeats a request that no backend has received.
type Retry struct {
	Attempts int
	Interval time.Duration `json:",omitempty"` // before the second attempt; the last one waits twice as long
}

const (
	maxDepth      = 100
	maxAttempts   = 20
	maxRetryDelay = 10 * time.Second
)

// ParseIPStrategy parses the options below prefix. It returns nil if they select the connection's address.
func ParseIPStrategy(o *Options, prefix string) *IPStrategy {
	o.Text(prefix) // an empty block
	s := &IPStrategy{Depth: int(max(0, o.Int(prefix+".depth", -maxDepth, maxDepth))),
		Excluded: o.Networks(prefix + ".excludedips"), IPv6Subnet: int(o.Int(prefix+".ipv6subnet", 0, 128))}
	if s.Depth == 0 && len(s.Excluded) == 0 && s.IPv6Subnet == 0 {
		return nil
	}
	return s
}

// ParseSource parses a sourcecriterion block. It returns nil if the block selects nothing.
func ParseSource(o *Options) *Source {
	const block = "sourcecriterion"
	o.Text(block)
	s := Source{Strategy: ParseIPStrategy(o, block+".ipstrategy"), Host: o.Bool(block + ".requesthost"),
		Header: textproto.CanonicalMIMEHeaderKey(o.Text(block + ".requestheadername"))}
	switch {
	case s == Source{}:
		return nil
	case s.Strategy != nil && (s.Host || s.Header != ""), s.Host && s.Header != "":
		o.Failf("%s must set only one of ipstrategy, requestheadername and requesthost", block)
	}
	return &s
}

// ParseInFlight parses an inflightreq middleware. By default, the requests for one host share the limit.
func ParseInFlight(o *Options) *InFlight {
	f := &InFlight{Amount: int(o.Int("amount", 0, math.MaxInt32))}
	if source := ParseSource(o); source != nil {
		f.Source = *source
	} else {
		f.Source.Host = o.Text("sourcecriterion.ipstrategy.depth")+o.Text("sourcecriterion.ipstrategy") == ""
	}
	o.Require(f.Amount > 0, "amount")
	return f
}

// ParseBuffering parses a buffering middleware.
func ParseBuffering(o *Options) *Buffering {
	return &Buffering{MaxRequest: o.Bytes("maxrequestbodybytes"), MemRequest: o.Bytes("memrequestbodybytes"),
		MaxResponse: o.Bytes("maxresponsebodybytes"), MemResponse: o.Bytes("memresponsebodybytes")}
}

// ParseRetry parses a retry middleware.
func ParseRetry(o *Options) *Retry {
	r := &Retry{Attempts: int(min(maxAttempts, o.Int("attempts", 0, math.MaxInt32))),
		Interval: min(maxRetryDelay, o.Duration("initialinterval"))}
	o.Require(r.Attempts > 0, "attempts")
	return r
}
