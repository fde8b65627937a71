package site

import (
	"fmt"
	"net/netip"
	"time"
)

const (
	// ChallengeTimeout limits a Probe of a joining machine. It allows for one lost packet.
	ChallengeTimeout = 2 * time.Second
	// PingTimeout limits a Probe in the pod network, and PingRequestTimeout the request for it.
	PingTimeout, PingRequestTimeout = 600 * time.Millisecond, time.Second

	// A short challenge could be used to guess what another program sends.
	minChallenge, maxChallenge = 26, 64
)

// Claim is what a joining machine says about its location. Until it has joined, it sends Challenge to every connection
// on its ports. That tells it apart from a machine with the same private address.
type Claim struct {
	Location
	LocalIP             netip.Addr
	RPCPort, GossipPort uint16
	Challenge           string
}

// Validate returns an error unless members may connect to the claimed addresses.
func (c *Claim) Validate() error {
	if err := CheckName(c.Site); err != nil {
		return fmt.Errorf("the site %w", err)
	}
	if err := CheckPublicAddress(c.PublicAddress); err != nil {
		return fmt.Errorf("the public address %w", err)
	}
	if !c.LocalIP.Is4() || !c.LocalIP.IsGlobalUnicast() {
		return fmt.Errorf("other nodes of a site cannot reach the address %s: set --bind to an IPv4 address", c.LocalIP)
	}
	if n := len(c.Challenge); n < minChallenge || n > maxChallenge {
		return fmt.Errorf("the challenge must have %d to %d bytes", minChallenge, maxChallenge)
	}
	return nil
}

// Probe tests a path from an agent.
type Probe struct {
	NodeID    string `json:",omitempty"` // expect this node at Addr, or else ping it in the pod network
	Addr      string `json:",omitempty"` // connect here
	Challenge string `json:",omitempty"` // and expect this; without it and NodeID, expect a refusal

	// Conclusive makes a ping fail only while the node may still be reconnecting to the agent.
	Conclusive bool `json:",omitempty"`
}

// ProbeResult is the result of a Probe.
type ProbeResult struct{ Reached bool }
