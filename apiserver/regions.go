package apiserver

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net/netip"
	"net/url"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// Regions connects a server to other regions.
type Regions interface {
	// ServerAddresses returns the peer addresses at which other regions reach this cluster's servers.
	ServerAddresses() []string
	// Reach returns an error unless one of the addresses has a server whose certificate the CA has signed.
	Reach(ctx context.Context, servers []string, authority []byte) error
}

const maxPeerURLBytes = 512

func regionHandlers() handlers {
	return handlers{
		"region.read":   read(readRegion, nil),
		"region.rename": withBody(renameRegion),
		"region.pair":   withBody(pairRegion),
		"region.unpair": respond(unpairRegion),

		"node-protocol.gateway-certificate": withPeerBody(protoGatewayCertificate),
	}
}

func readRegion(c *call, snap *state.Snapshot) (*api.RegionView, error) {
	self := c.s.self()
	out := &api.RegionView{
		Name: cmp.Or(snap.RegionName(), self.Region), Stored: snap.RegionName() != "", Secure: snap.Secured(),
		Pairing: api.PairRequest{ClusterID: snap.ClusterID()}, Peers: []api.PeerView{},
	}
	if snap.Secured() && c.s.b.Regions != nil {
		out.Pairing.URL = "https://" + c.s.externalAddr()
		out.Pairing.Servers = c.s.b.Regions.ServerAddresses()
		out.Pairing.Authority = snap.Keyring().Certificate
	}

	for p := range snap.Peers() {
		out.Peers = append(out.Peers, api.PeerView{
			Name: p.Name, ClusterID: p.ClusterID, URL: p.URL, Servers: p.Servers,
			Status: p.Status, Message: p.Message, Gateways: len(p.Gateways), Ready: len(p.Ready),
		})
	}
	return out, nil
}

func renameRegion(c *call, req *api.RenameRegionRequest) (*api.WriteResponse, error) {
	return c.commit(state.NameRegion{RequestID: c.requestID, Name: req.Name, IfUnset: req.IfUnset, Time: c.s.b.Now()})
}

func pairRegion(c *call, req *api.PairRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	cmd := state.PairRegion{
		RequestID: c.requestID, Self: cmp.Or(snap.RegionName(), c.s.self().Region), Name: c.id(),
		ClusterID: req.ClusterID, URL: req.URL, Servers: req.Servers, Authority: req.Authority,
	}
	if err := cmd.Check(snap); err != nil {
		return nil, err
	}
	if err := checkPairRequest(req); err != nil {
		return nil, api.NewError(api.CodeInvalid, "send the Pairing field of that region's /v1/region", "%v", err)
	}

	if c.s.b.Regions == nil {
		return nil, api.NewError(api.CodeConflict, "", "this server cannot connect to other regions")
	}
	if err := c.s.b.Regions.Reach(c.ctx, req.Servers, req.Authority); err != nil {
		return nil, api.NewError(api.CodeConflict, "allow that TCP port between the servers of both regions",
			"region %s cannot reach region %s: %v", cmd.Self, cmd.Name, err)
	}

	if req.Check {
		c.audited = true
		return &api.WriteResponse{Index: snap.Index(), RequestID: c.requestID}, nil
	}
	cmd.Time = c.s.b.Now()
	return c.commit(cmd)
}

func checkPairRequest(req *api.PairRequest) error {
	if len(req.Servers) > regions.MaxServers {
		return errors.New("the peer has too many server addresses")
	}
	for _, addr := range req.Servers {
		if _, err := netip.ParseAddrPort(addr); err != nil {
			return errors.New("each of the peer's servers must be an IP address with a port")
		}
	}

	if len(req.Authority) > regions.MaxCertificateBytes {
		return errors.New("the peer's CA certificate is too large")
	}
	if ca, err := x509.ParseCertificate(req.Authority); err != nil || !ca.IsCA {
		return errors.New("the peer's Authority is not a CA certificate in DER form")
	}

	// The web UI links to the URL.
	u, err := url.Parse(req.URL)
	isOrigin := err == nil && u.Host != "" && req.URL == "https://"+u.Host
	if req.URL != "" && (!isOrigin || len(req.URL) > maxPeerURLBytes) {
		return errors.New("the peer's URL must have the form https://host:port")
	}
	return nil
}

func unpairRegion(c *call) (*api.WriteResponse, error) {
	return c.commit(state.UnpairRegion{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

func protoGatewayCertificate(c *call, req *api.GatewayCertificateRequest) (*api.GatewayCertificate, error) {
	snap := c.s.b.State.Snapshot()
	if !snap.Paired() || snap.Keyring() == nil {
		return nil, api.NewError(api.CodeConflict, "", "the cluster is not paired with another region")
	}

	id := regions.Identity{Role: regions.Gateway, Region: snap.RegionName(), NodeID: req.NodeID}
	chain, err := regions.Issuer(snap).Issue(id, req.PublicKey, time.Now())
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%v", err)
	}
	return &api.GatewayCertificate{Chain: chain, Region: id.Region, CA: regions.CA(snap)}, nil
}
