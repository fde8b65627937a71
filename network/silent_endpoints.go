package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/nft"
)

// Conntrack sends a retransmitted SYN to the same endpoint as the first. The rules therefore record that endpoint, and
// the node probes it. If it is silent, it gets no new connections, and the entries of its unanswered attempts are
// deleted, so that their next SYN is balanced again. A short conntrack timeout would not do: it could choose the same
// endpoint again, always would for a sticky service, and would never let a handshake finish on a congested link.

const (
	// firstProbeWait ends before the client's second retransmission.
	firstProbeWait = 400 * time.Millisecond
	// probeWait allows for one lost packet, or a slow link.
	probeWait = 1500 * time.Millisecond
	// probeDials is how many connections a probe may start, so that a lossy link does not move sticky clients.
	probeDials = 3
	// probePause is the time between two probes of an endpoint.
	probePause = 500 * time.Millisecond
	// suspectFor is how long a silent endpoint is probed and avoided after the last retransmission to it.
	suspectFor = time.Minute
	// maxProbes limits the endpoints that are probed at a time.
	maxProbes = 1024
	// reservedProbes is how many endpoints of each namespace are probed in addition.
	reservedProbes = 256
	// searchShare keeps searchSuspects below 1/searchShare of a CPU.
	searchShare = 20
)

// unansweredSet holds the endpoints to which a SYN was recently retransmitted.
var unansweredSet = nft.Set{Name: "unanswered", KeyType: nft.Type(nft.TypeAddress, nft.TypePort), KeySize: 8,
	Timeout: 2 * time.Second}

// unansweredRules returns the rules that fill unansweredSet. They ignore the translations of other programs.
func (c Config) unansweredRules() []nft.Rule {
	retried := nft.Join(nft.Retried, nft.FromClient, nft.Protocol(unix.IPPROTO_TCP))
	record := nft.Record(unansweredSet.Name)
	return []nft.Rule{
		nft.Join(retried, nft.AskedIn(c.Range), record),
		nft.Join(retried, nft.In(nft.Destination, c.Range), record),
		nft.Join(retried, nft.KnownPort(setRelayed, nft.Destination), record),
	}
}

// suspect is an endpoint that is being probed. It is guarded by Network.mu.
type suspect struct {
	recorded time.Time // when it was last found in unansweredSet
	silent   bool
	reserve  string // the namespace whose reservedProbes it uses, if any
}

// suspectPollInterval is how often watchSuspects runs.
const suspectPollInterval = 250 * time.Millisecond

// watchSuspects starts to probe the endpoints that the rules have recorded.
func (n *Network) watchSuspects(ctx context.Context, probing *sync.WaitGroup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.table.Services) == 0 { // no connection could go to another endpoint
		return
	}

	for e, err := range n.ruleset.conn.Elements(table, unansweredSet.Name) {
		if err != nil {
			return // another program has changed the rules, which inspect repairs or reports
		}

		key := decodeHostPort(e.Key)
		addr := netip.AddrPortFrom(netip.AddrFrom4(key.ip), key.port)
		if s := n.suspects[addr]; s != nil {
			s.recorded = time.Now()
		} else if len(n.suspects) < maxProbes {
			n.suspects[addr] = &suspect{recorded: time.Now()}
			probing.Go(func() { n.probeSuspect(ctx, addr) })
		}
	}

	crowded := len(n.suspects) >= maxProbes/2 // expired elements also take room in the set
	if crowded && time.Now().After(n.nextSearch) {
		cost := cpuTime(func() { n.searchSuspects(ctx, probing) })
		n.nextSearch = time.Now().Add(cost * searchShare)
	}
}

// searchSuspects finds the services' suspects in conntrack, because one client can fill unansweredSet with the ports
// of a replica address. n.mu must be held.
func (n *Network) searchSuspects(ctx context.Context, probing *sync.WaitGroup) {
	unanswered := map[netip.AddrPort]bool{}
	_, _ = n.ruleset.conn.UnansweredFlows(func(f nft.TCPFlow) bool { // rebalanceAttempts reports the same errors
		if f.Asked != f.Answered {
			unanswered[f.Answered] = true
		}
		return false
	})

	used := map[string]int{}
	for _, s := range n.suspects {
		if s.reserve != "" {
			used[s.reserve]++
		}
	}

	for i := range n.table.Services {
		service := &n.table.Services[i]
		for _, e := range service.Endpoints {
			addr := endpointAddr(n.table, e)
			if unanswered[addr] && n.suspects[addr] == nil && used[service.Namespace] < reservedProbes {
				used[service.Namespace]++
				n.suspects[addr] = &suspect{recorded: time.Now(), reserve: service.Namespace}
				probing.Go(func() { n.probeSuspect(ctx, addr) })
			}
		}
	}
}

// probeSuspect probes an endpoint until it responds or suspectFor has passed.
func (n *Network) probeSuspect(ctx context.Context, addr netip.AddrPort) {
	for wait := firstProbeWait; ; wait = probeWait {
		avoided := n.recordProbe(addr, isSilence(n.probeEndpoint(ctx, addr, wait)))
		if pause.For(ctx, probePause) != nil || !avoided {
			break
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.suspects, addr)
}

func (n *Network) recordProbe(addr netip.AddrPort, silent bool) (avoided bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	s := n.suspects[addr]
	avoided = silent && time.Since(s.recorded) < suspectFor
	if avoided != s.silent {
		n.cfg.Log.Debug("probed an endpoint with unanswered connections", "address", addr, "avoided", avoided)
		s.silent = avoided
		n.requestSync()
	}
	return avoided
}

// probeEndpoint returns an error unless an address accepts a connection in time.
func (n *Network) probeEndpoint(ctx context.Context, addr netip.AddrPort, wait time.Duration) error {
	var dials sync.WaitGroup
	defer dials.Wait()
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	results := make(chan error, probeDials)
	for range probeDials {
		dials.Go(func() {
			conn, err := n.dial(ctx, addr.String())
			if err == nil {
				_ = conn.Close() // nothing was written
			}
			results <- err
		})

		select {
		case err := <-results:
			return err
		case <-time.After(wait / (probeDials + 1)):
		}
	}
	return <-results
}

// isSilence reports whether a probe got no response, as opposed to a refusal or a lack of local resources.
func isSilence(err error) bool {
	return os.IsTimeout(err) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ENETUNREACH)
}

// withSilent returns the configuration with the endpoints to avoid. n.mu must be held.
func (n *Network) withSilent() Config {
	cfg := n.cfg
	cfg.silent = map[netip.AddrPort]bool{}
	for addr, s := range n.suspects {
		if s.silent {
			cfg.silent[addr] = true
		}
	}
	return cfg
}

// rebalanceAttempts deletes the unanswered attempts to silent endpoints that the rules no longer choose. Those to other
// endpoints stay, because their reply may be on its way. n.mu must be held.
func (n *Network) rebalanceAttempts(cfg Config, d *desiredState) error {
	if len(cfg.silent) == 0 {
		return nil
	}

	flows, err := n.ruleset.conn.UnansweredFlows(func(f nft.TCPFlow) bool {
		return cfg.silent[f.Answered] && f.Asked != f.Answered && !d.mayChoose(f.Flow)
	})
	if err != nil {
		return fmt.Errorf("list unanswered connections: %w", err)
	}

	for _, f := range flows {
		if err := n.ruleset.conn.Forget(f); err != nil {
			return fmt.Errorf("move unanswered connections to other endpoints: %w", err)
		}
	}
	return nil
}

// mayChoose reports whether a new TCP connection to a flow's destination may get the same endpoint.
func (d *desiredState) mayChoose(f nft.Flow) bool {
	original := newHostPort(f.Asked.Addr(), int(f.Asked.Port()))
	backend := newHostPort(f.Answered.Addr(), int(f.Answered.Port()))
	if _, failsOver := slices.BinarySearch(d.sets[setFailover], setKey(original.bytes())); failsOver {
		return false
	}

	return d.translations[translationKey{mapReplicas, hostPort{ip: original.ip}}].ip == backend.ip ||
		d.translations[translationKey{mapTCPPorts, original}] == backend ||
		slices.Contains(d.services[original].slots, backend)
}
