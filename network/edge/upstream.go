package edge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// forwardTimeout limits the time for a forwarded query. It is below the 5 seconds after which clients retry.
	forwardTimeout    = 4500 * time.Millisecond
	maxAttemptTimeout = 2 * time.Second
	// A resolver that fails maxFailures times in a row is tried last for demotionPeriod. One failure is not enough,
	// because some domains never get a response, and the next resolver may not know this network's names.
	maxFailures    = 3
	demotionPeriod = 10 * time.Second
)

// upstream forwards queries to the machine's resolvers. It sends them from the host network, because many resolvers are
// unreachable from a pod.
type upstream struct {
	file      string     // the path of resolv.conf(5)
	port      string     // the resolvers' port
	self      netip.Addr // this server's address, which is never used as a resolver
	limiter   forwardLimiter
	cache     *cache
	onProblem func(problem string) // called when the resolvers start failing, and with "" when they recover

	mu        sync.Mutex
	modTime   time.Time // of the file when it was last read
	resolvers []*resolver
	failing   bool
}

// resolver is one of the machine's resolvers. It is guarded by upstream.mu.
type resolver struct {
	addr         string
	failures     int // consecutive
	demotedUntil time.Time
}

func newUpstream(file, port string, self netip.Addr, onProblem func(string)) *upstream {
	return &upstream{file: file, port: port, self: self, onProblem: onProblem, cache: newCache(maxCacheEntries)}
}

// forward resolves a query from the cache or through the resolvers. It uses TCP if the client did, because such a
// client accepts large responses.
func (u *upstream) forward(r *dns.Msg, from client, tcp bool) (*dns.Msg, error) {
	resolvers, err := u.orderedResolvers()
	if err != nil {
		u.setProblem(err)
		return nil, err
	}
	if m := u.cache.get(r, time.Now()); m != nil {
		return m, nil
	}
	release, err := u.limiter.acquire(from)
	if err != nil {
		return nil, err
	}
	defer release()
	m, err := u.queryResolvers(r, resolvers, tcp)
	if err != nil {
		err = fmt.Errorf("this node's resolvers (see %s) did not respond to a query for %s: %w", u.file,
			r.Question[0].Name, err)
		u.setProblem(err)
		return nil, err
	}
	u.setProblem(nil)
	u.cache.put(r, m, time.Now())
	return m, nil
}

// queryResolvers tries the resolvers in order, in up to two rounds, as the C library does. It moves on to the next
// resolver only if one fails.
func (u *upstream) queryResolvers(r *dns.Msg, resolvers []*resolver, tcp bool) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	c := &dns.Client{Net: "udp", Timeout: min(maxAttemptTimeout, forwardTimeout/time.Duration(2*len(resolvers)))}
	if tcp {
		c.Net = "tcp"
	}
	var failureResponse *dns.Msg
	var lastErr error
	for range 2 {
		for _, res := range resolvers {
			m, err := exchange(ctx, c, r, net.JoinHostPort(res.addr, u.port))
			u.recordResult(res, err == nil)
			if err != nil {
				lastErr = err
				continue
			}
			switch m.Rcode {
			case dns.RcodeServerFailure, dns.RcodeRefused, dns.RcodeNotImplemented:
				failureResponse = m
			default:
				return m, nil
			}
		}
		if failureResponse != nil {
			return failureResponse, nil
		}
	}
	return nil, lastErr
}

// exchange sends a query with a new ID, so that knowing the client's ID does not help to forge a response.
func exchange(ctx context.Context, c *dns.Client, r *dns.Msg, server string) (*dns.Msg, error) {
	q := r.Copy()
	q.Id = dns.Id()
	m, _, err := c.ExchangeContext(ctx, q, server)
	if err != nil {
		return nil, err
	}
	if len(m.Question) != 1 || !strings.EqualFold(m.Question[0].Name, q.Question[0].Name) ||
		m.Question[0].Qtype != q.Question[0].Qtype {
		return nil, fmt.Errorf("the response from %s does not match the query", server)
	}
	m.Id, m.Question = r.Id, r.Question
	return m, nil
}

// recordResult records whether a resolver has responded.
func (u *upstream) recordResult(res *resolver, responded bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if responded {
		res.failures = 0
		return
	}
	res.failures++
	if res.failures >= maxFailures {
		res.demotedUntil = time.Now().Add(demotionPeriod)
	}
}

// orderedResolvers returns the resolvers in the order in which to try them.
func (u *upstream) orderedResolvers() (order []*resolver, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.reload(); err != nil {
		return nil, err
	}
	var demoted []*resolver
	for _, r := range u.resolvers {
		if r.failures >= maxFailures && time.Now().Before(r.demotedUntil) {
			demoted = append(demoted, r)
		} else {
			order = append(order, r)
		}
	}
	return append(order, demoted...), nil
}

// reload reads the file again if it has changed. u.mu must be held.
func (u *upstream) reload() error {
	fi, err := os.Stat(u.file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this node has no resolvers: %s does not exist", u.file)
	}
	if err != nil {
		return fmt.Errorf("read this node's resolvers: %w", err)
	}
	if !fi.ModTime().Equal(u.modTime) {
		conf, err := dns.ClientConfigFromFile(u.file)
		if err != nil {
			return fmt.Errorf("read this node's resolvers: %w", err)
		}
		u.modTime, u.resolvers = fi.ModTime(), nil
		for _, addr := range conf.Servers {
			if addr != u.self.String() {
				u.resolvers = append(u.resolvers, &resolver{addr: addr})
			}
		}
		u.cache.clear() // the new resolvers may know other names
	}
	if len(u.resolvers) == 0 {
		return fmt.Errorf("this node has no resolvers: %s lists none", u.file)
	}
	return nil
}

// checkConfig reports problems that are visible without sending a query.
func (u *upstream) checkConfig() {
	_, err := u.orderedResolvers()
	u.setProblem(err)
}

// setProblem calls onProblem when the resolvers start failing or recover.
func (u *upstream) setProblem(err error) {
	u.mu.Lock()
	changed := u.failing != (err != nil)
	u.failing = err != nil
	u.mu.Unlock()
	switch {
	case changed && err != nil:
		u.onProblem(err.Error())
	case changed:
		u.onProblem("")
	}
}
