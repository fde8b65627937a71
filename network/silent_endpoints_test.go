package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// run runs the near machine's network until the test ends.
func (o *outage) run() {
	ctx, cancel := context.WithCancel(o.t.Context())
	var running sync.WaitGroup
	o.t.Cleanup(running.Wait)
	o.t.Cleanup(cancel)

	running.Go(func() {
		o.near.in(o.t, func() error {
			o.near.Run(ctx)
			return nil
		})
	})
}

// The table lists the silent endpoint throughout.
func TestUnansweredAttemptsAreBalancedAgain(t *testing.T) {
	tier.Slow(t, "waits for retransmissions")
	forEachMode(t, func(o *outage, e state.Endpoint) {
		established := o.connect(o.balanced()...)
		o.near.in(o.t, func() error { return o.near.AddPod(o.t.Context(), Pod{AllocID: "near", Slot: 5}) })
		o.echo(o.near.Netns("near"), ":80")
		e.Weight = 100
		o.publish("", e, state.Endpoint{AllocID: "near", Node: 1, Slot: 5, Listen: 80, Port: 80})
		o.run()

		restore := o.cut()
		var clients sync.WaitGroup
		for _, from := range o.balanced() {
			clients.Go(func() { o.connect(from) })
		}
		clients.Wait()

		restore()
		o.wantOpen(established)
		_, err := waitfor.Eventually(o.t.Context(), patience, 20*time.Millisecond, func(context.Context) error {
			o.near.mu.Lock()
			defer o.near.mu.Unlock()
			if len(o.near.ruleset.current.services[hostPort{[4]byte{10, 127, 0, 1}, 80}].slots) == 1 {
				return errors.New("the endpoint is still avoided")
			}
			return nil
		})
		if err != nil {
			o.t.Error(err)
		}
	})
}

func TestOnlyEndpointIsKeptWhileSilent(t *testing.T) {
	cfg := Config{Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1}
	service := state.NetService{Number: 1, Endpoints: []state.Endpoint{farPod}}
	table := &state.NetTable{Range: cfg.Range, Services: []state.NetService{service}}
	flow := nft.Flow{Asked: netip.MustParseAddrPort(web), Answered: endpointAddr(table, farPod)}
	cfg.silent = map[netip.AddrPort]bool{flow.Answered: true}

	if d := computeDesired(cfg, table, nil); !d.mayChoose(flow) {
		t.Error("clients are refused, although the endpoint may only be slow")
	}
}

func TestSilentPortsDoNotCrowdOutAService(t *testing.T) {
	tier.Slow(t, "waits for retransmissions")
	o := newOutage(t)
	o.near.in(t, func() error { return o.near.AddPod(t.Context(), Pod{AllocID: "near", Slot: 5}) })
	o.echo(o.near.Netns("near"), ":80")
	silent := farPod
	silent.Weight = 100
	o.publish("", silent, state.Endpoint{AllocID: "near", Node: 1, Slot: 5, Listen: 80, Port: 80})
	for port := range uint16(maxProbes) {
		o.near.suspects[netip.AddrPortFrom(netip.MustParseAddr("10.64.4.9"), port)] = &suspect{}
	}

	o.run()
	o.cut()
	o.connect(o.balanced()...)
}

func TestUDPSessionsStayWithEndpointThatIgnoresTCP(t *testing.T) {
	n := open(t, testConfig(t))
	a, b := serve(t, n, Pod{AllocID: "a", Slot: 1}), serve(t, n, Pod{AllocID: "b", Slot: 2})
	setEndpoints(t, n, []*server{a})
	c, err := net.Dial("udp4", web)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	n.suspects[endpointAddr(n.table, n.table.Services[0].Endpoints[0])] = &suspect{silent: true}
	for _, listed := range [][]*server{{a}, {a, b}, {b}} {
		setEndpoints(t, n, listed)
		reply := make([]byte, 1)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = c.Write([]byte("?")) // the read reports errors
		if _, err := c.Read(reply); err != nil || string(reply) != listed[0].AllocID {
			t.Errorf("with %d endpoints: got %q, %v; want %s", len(listed), reply, err, listed[0].AllocID)
		}
	}
}

func TestProbeToleratesLostPackets(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for lost, wantSilence := range []bool{false, false, false, true} {
			var sent atomic.Int32
			n := &Network{dial: func(ctx context.Context, _ string) (net.Conn, error) {
				if int(sent.Add(1)) > lost {
					return nil, errors.New("refused")
				}
				<-ctx.Done()
				return nil, ctx.Err()
			}}

			if err := n.probeEndpoint(t.Context(), netip.AddrPort{}, firstProbeWait); isSilence(err) != wantSilence {
				t.Errorf("with %d lost packets: %v", lost, err)
			}
		}
	})
}
