package testbed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Reply is the response of examples/hello.
type Reply struct{ Alloc, Node, Version string }

// Get sends a request to hello at addr, which is an allocation's address or, with a host name, a node's ingress.
func Get(ctx context.Context, addr, host string) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return GetVia(ctx, http.DefaultTransport, addr, host)
}

// GetFrom sends a request to hello over a new connection from a network namespace.
func GetFrom(ctx context.Context, netns, addr string) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	dial := func(context.Context, string, string) (net.Conn, error) { // the transport's context outlives the request
		return DialIn(ctx, netns, new(net.Dialer), "tcp4", addr)
	}
	return GetVia(ctx, &http.Transport{DisableKeepAlives: true, DialContext: dial}, addr, "")
}

// GetVia is like Get, with the given transport and no timeout.
func GetVia(ctx context.Context, transport http.RoundTripper, addr, host string) (r Reply, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr, nil)
	if err != nil {
		return r, err
	}
	req.Host = host
	res, err := transport.RoundTrip(req)
	if err != nil {
		return r, fmt.Errorf("get %s: %w", addr, err)
	}
	defer res.Body.Close()

	if res.StatusCode != http.StatusOK {
		return r, fmt.Errorf("get %s: %s", addr, res.Status)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, 1<<16))
	if err == nil {
		err = json.Unmarshal(body, &r)
	}
	return r, err
}

// DialIn opens a connection from a network namespace.
func DialIn(ctx context.Context, netns string, d *net.Dialer, network, addr string) (c net.Conn, err error) {
	err = InNetNS(netns, func() (err error) {
		c, err = d.DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// Resolve sends one query for A records to the node's resolver from a network namespace. A timeout of 0 means 2 s.
func Resolve(ctx context.Context, netns, name string, timeout time.Duration) (addrs []string, err error) {
	err = InNetNS(netns, func() error {
		query := new(dns.Msg).SetQuestion(name, dns.TypeA)
		resp, _, err := (&dns.Client{Timeout: timeout}).ExchangeContext(ctx, query, state.ResolverAddr+":53")
		if err != nil {
			return fmt.Errorf("resolve %s: %w", name, err)
		}
		for _, record := range resp.Answer {
			a, ok := record.(*dns.A)
			if !ok {
				return fmt.Errorf("resolve %s: unexpected record %s", name, record)
			}
			addrs = append(addrs, a.A.String())
		}
		return nil
	})
	return addrs, err
}

// Pod is an allocation that has its own IP address.
type Pod struct {
	api.AllocListItem
	NetNS string // path of its network namespace
}

// Pod returns an allocation with its network namespace.
func (tb *Testbed) Pod(a api.AllocListItem) Pod {
	return Pod{a, tb.Node(a.NodeName).PodNetNS(a.NodeID, a.ID)}
}

// Send sends size bytes between two allocations, checks that all arrive from the sender's own address, and returns how
// long that took.
func Send(ctx context.Context, from, to Pod, size int64) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var l net.Listener
	if err := InNetNS(to.NetNS, func() (err error) {
		l, err = net.Listen("tcp4", to.Ports[0].AllocIP+":0")
		return err
	}); err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })

	var sink errgroup.Group
	sink.Go(func() error {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = c.Close() })
		got, err := io.Copy(io.Discard, c)
		if seen := c.RemoteAddr().(*net.TCPAddr).IP.String(); got != size || seen != from.Ports[0].AllocIP {
			return fmt.Errorf("%s sent %d bytes, and %d arrived from %s", from.Ports[0].AllocIP, size, got, seen)
		}
		return err
	})

	begin := time.Now()
	err = InNetNS(from.NetNS, func() error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp4", l.Addr().String())
		if err != nil {
			return err
		}
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		_, err = io.CopyN(c, Zeros{}, size)
		return errors.Join(err, c.Close())
	})
	if err != nil {
		cancel()
	}
	err = errors.Join(err, sink.Wait())
	return time.Since(begin), err
}

// Zeros is an endless reader.
type Zeros struct{}

// Read reports that it has filled b.
func (Zeros) Read(b []byte) (int, error) { return len(b), nil }
