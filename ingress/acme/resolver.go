package acme

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	queryTimeout   = 5 * time.Second
	maxCNAMEs      = 10
	maxNameservers = 16
)

// resolver lists the addresses of equivalent DNS servers.
type resolver []string

// newResolver returns a resolver with the given servers, or with those of the machine if there are none.
func newResolver(servers []string) (r resolver, err error) {
	if len(servers) == 0 {
		conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
		if err != nil || len(conf.Servers) == 0 {
			return nil, errors.New("/etc/resolv.conf lists no name server; set ingress.acme.dns.resolvers")
		}
		servers = conf.Servers
	}
	for _, addr := range servers {
		r = append(r, withPort(addr))
	}
	return r, nil
}

func withPort(addr string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), "53")
}

// exchange sends a message over UDP. If there is no complete response, it tries TCP.
func exchange(ctx context.Context, c dns.Client, q *dns.Msg, addr string) (m *dns.Msg, err error) {
	c.Timeout = queryTimeout
	for _, c.Net = range []string{"udp", "tcp"} {
		if m, _, err = c.ExchangeContext(ctx, q.Copy(), addr); m != nil && m.Response && !m.Truncated {
			break
		}
	}
	return m, err
}

// query returns the first response that has records or states that there are none.
func (r resolver) query(ctx context.Context, name string, qtype uint16) (m *dns.Msg, err error) {
	q := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(1232, false)
	for _, addr := range r {
		if m, err = exchange(ctx, dns.Client{}, q, addr); err != nil {
			continue
		}
		if m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError {
			return m, nil
		}
		err = fmt.Errorf("%s responded with %s", addr, dns.RcodeToString[m.Rcode])
	}
	return nil, fmt.Errorf("look up the %s record of %s: %w", dns.TypeToString[qtype], name, err)
}

// answers returns the records of a type that a response has for a name.
func answers[T dns.RR](m *dns.Msg, name string) (all []T) {
	for _, rr := range m.Answer {
		if record, ok := rr.(T); ok && strings.EqualFold(rr.Header().Name, name) {
			all = append(all, record)
		}
	}
	return all
}

// cname returns the target of a name's CNAME record, or "".
func (r resolver) cname(ctx context.Context, name string) (string, error) {
	m, err := r.query(ctx, name, dns.TypeCNAME)
	if err != nil {
		return "", err
	}
	for _, record := range answers[*dns.CNAME](m, name) {
		return strings.ToLower(record.Target), nil
	}
	return "", nil
}

// followCNAME returns the end of the chain of CNAME records that starts at name. It ignores a CNAME record that comes
// from a wildcard, such as *.example.com pointing to a load balancer, because the new TXT record overrides it.
func (r resolver) followCNAME(ctx context.Context, name string) (string, error) {
	for range maxCNAMEs {
		target, err := r.cname(ctx, name)
		if err != nil || target == "" {
			return name, err
		}
		_, parent, _ := strings.Cut(name, ".")
		if sibling, err := r.cname(ctx, strings.ToLower(rand.Text())+"."+parent); err == nil && sibling == target {
			return name, nil
		}
		name = target
	}
	return "", fmt.Errorf("the CNAME records at %s form a loop, or a chain of more than %d", name, maxCNAMEs)
}

// zoneOf returns the zone that contains a name: its longest suffix that has an SOA record.
func (r resolver) zoneOf(ctx context.Context, name string) (string, error) {
	for _, start := range dns.Split(name) {
		m, err := r.query(ctx, name[start:], dns.TypeSOA)
		if err != nil {
			return "", fmt.Errorf("find the zone: %w", err)
		}
		if len(answers[*dns.SOA](m, name[start:])) > 0 {
			return name[start:], nil
		}
	}
	return "", fmt.Errorf("no zone contains %s; check ingress.acme.dns.resolvers", name)
}

// nameservers returns the addresses of each authoritative server of a zone.
func (r resolver) nameservers(ctx context.Context, zone string) (all [][]string, err error) {
	m, err := r.query(ctx, zone, dns.TypeNS)
	if err != nil {
		return nil, err
	}
	records := answers[*dns.NS](m, zone)
	if len(records) == 0 {
		return nil, fmt.Errorf("zone %s has no NS records; set ingress.acme.dns.nameservers", zone)
	}
	for _, ns := range records[:min(len(records), maxNameservers)] {
		addrs := r.addresses(ctx, ns.Ns)
		if len(addrs) == 0 {
			return nil, fmt.Errorf("name server %s has no address; set ingress.acme.dns.nameservers", ns.Ns)
		}
		all = append(all, addrs)
	}
	return all, nil
}

// addresses returns the addresses of a name server, IPv4 first.
func (r resolver) addresses(ctx context.Context, host string) (addrs []string) {
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		m, err := r.query(ctx, host, qtype)
		if err != nil {
			continue // the other family may suffice
		}
		for _, rr := range m.Answer {
			switch record := rr.(type) {
			case *dns.A:
				addrs = append(addrs, withPort(record.A.String()))
			case *dns.AAAA:
				addrs = append(addrs, withPort(record.AAAA.String()))
			}
		}
	}
	return addrs
}
