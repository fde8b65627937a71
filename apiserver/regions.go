package apiserver

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"sync"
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

// cachedSelf returns a function that describes the agent. Only the region is read again at each call.
func cachedSelf(b *Backend) func() api.AgentSelf {
	cached, region := sync.OnceValue(b.Cluster.Self), b.Region
	if region == nil {
		return cached
	}

	return func() api.AgentSelf {
		self := cached()
		self.Region = region()
		return self
	}
}

// otherRegion returns the error for a request that names another region.
func otherRegion(own string, requested any) *api.Error {
	return api.NewError(api.CodeInvalid, "requests are not forwarded; log in to that region, or use one of its agents",
		"this agent is in region %q, not %q", own, requested)
}

// checkJobRegion rejects a job for another region. A job that was registered before a rename may keep the former name,
// because a change of its region replaces its allocations.
func (c *call) checkJobRegion(job *state.Job) (warnings []string, err error) {
	own := c.s.self().Region
	if job.Region == "" || job.Region == own || job.Region == "global" {
		return nil, nil
	}

	if old := c.s.b.State.Snapshot().Job(job.Namespace, job.ID); old != nil && old.Region == job.Region {
		return []string{fmt.Sprintf("the job is for region %q, but this cluster is now named %q; changing or "+
			"removing region replaces the job's allocations", job.Region, own)}, nil
	}
	return nil, api.NewError(api.CodeInvalid,
		"register the job with an agent in that region, or remove region from the job",
		"this agent is in region %q, but the job is for region %q", own, job.Region)
}
