package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/sites/sitelink"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

const (
	// siteFile exists once the agent's cluster uses sites.
	siteFile = "site.json"
	// siteInterval is how often an agent updates siteFile and its gossip pools from the servers' responses.
	siteInterval = time.Second
)

// savedSite is the content of siteFile.
type savedSite struct {
	site.Location
	Servers  []string // peer addresses
	Seeds    []string // gossip addresses of other members of the site
	HadPeers bool     // the agent has seen another member, in any site

	// Datacenter is the default datacenter, if the node has kept it from an earlier site.
	Datacenter string `json:",omitempty"`
}

// sites holds what an agent needs in a cluster with sites.
type sites struct {
	known   atomic.Pointer[savedSite] // nil unless the cluster uses sites
	written savedSite                 // owned by the caller of saveSite
	poller  sitelink.Poller

	// The remaining fields are used by servers.
	hub      sitelink.Hub
	registry sitelink.Registry

	mu        sync.Mutex
	directory directory
}

// loadSite completes the configuration with the location of the previous start.
func (a *Agent) loadSite() error {
	path := a.self.dir.Path(siteFile)
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &a.sites.written)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w; remove it, and start the agent with its --site, --public-address and --dc",
			path, err)
	}

	known := a.sites.written
	a.cfg = a.cfg.WithLocation(known.Location)
	if err != nil && a.cfg.Location().IsZero() {
		return nil
	}

	if known.Site != a.cfg.Site {
		known.Seeds = nil
	}
	known.Location, known.Datacenter = a.cfg.Location(), a.keepDatacenter()
	a.sites.known.Store(&known)
	return a.cfg.Validate()
}

// keepDatacenter keeps a member's default datacenter when its site changes, because jobs select it. It returns that
// datacenter, or "" if the node's datacenter follows from its site.
func (a *Agent) keepDatacenter() string {
	saved, fallback := a.sites.written, config.Default().Datacenter
	kept, ofSite := cmp.Or(saved.Datacenter, saved.Site, fallback), cmp.Or(a.cfg.Site, fallback)
	configured := a.initialCfg.SetsDatacenter()
	isNew := a.self.ClusterID() == "" && saved.Datacenter == ""
	if adoptsSite := configured && a.cfg.Datacenter == ofSite; isNew || adoptsSite || kept == ofSite {
		return ""
	}

	if !configured {
		a.cfg.Datacenter = kept
		a.log.Info("the node keeps the datacenter that it had before its site changed; --dc sets another",
			"datacenter", kept, "site", site.Name(a.cfg.Site))
	}
	return kept
}

// saveSite writes siteFile if its content has changed.
func (a *Agent) saveSite() error {
	known := a.sites.known.Load()
	if known == nil || reflect.DeepEqual(*known, a.sites.written) {
		return nil
	}

	data, err := json.Marshal(known)
	if err == nil {
		err = atomicfile.Write(a.self.dir.Path(siteFile), data, atomicfile.Options{Sync: true})
	}
	if err != nil {
		return fmt.Errorf("save the node's site: %w", err)
	}
	a.sites.written = *known
	return nil
}

// openMembership obtains the agent's keys, and then remembers its location.
func (a *Agent) openMembership(ctx context.Context) error {
	if err := a.loadSite(); err != nil {
		return err
	}
	if err := a.openTrust(ctx); err != nil {
		return err
	}
	if !a.cfg.Location().IsZero() && !a.Secured() {
		return errors.New("--site and --public-address cannot be used until `drover operator secure` has finished")
	}

	moved := a.sites.written.Location != a.cfg.Location()
	if err := a.saveSite(); err != nil && moved { // otherwise the agent must also start on a full disk
		return err
	}
	return nil
}

// peerAddr returns the peer address to advertise, given the one within the site.
func (a *Agent) peerAddr(local string) (string, error) {
	l := a.cfg.Location()
	if l.IsZero() {
		return local, nil
	}

	addr, err := netip.ParseAddrPort(local)
	switch {
	case err != nil || !addr.Addr().Is4():
		return "", fmt.Errorf("a node with --site or --public-address must advertise an IPv4 address, not %s", local)
	case l.Public():
		return net.JoinHostPort(l.PublicAddress, strconv.Itoa(int(addr.Port()))), nil
	case a.cfg.Server.Enabled: // so the cluster has only this site
		return local, nil
	}
	return site.Address{NodeID: a.NodeID(), Site: l.Site, Local: addr}.String(), nil
}

// runSites waits until the cluster uses sites, and then stays in contact with every server until ctx is canceled.
func (a *Agent) runSites(ctx context.Context) error {
	for a.sites.known.Load() == nil {
		if a.client != nil && a.client.UsesSites() {
			a.sites.known.Store(&savedSite{})
		} else if err := pause.Aligned(ctx, 2*siteInterval); err != nil {
			return err
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.pollCalls(ctx) })
	g.Go(func() error { return a.rememberSite(ctx) })
	g.Go(func() error { return a.members.joinSeeds(ctx, a.members.gossip, a.siteSeeds) })
	if a.members.public != nil {
		g.Go(func() error { return a.members.joinSeeds(ctx, a.members.public, a.publicContacts) })
	}
	return g.Wait()
}

// rememberSite keeps the addresses that the next start needs.
func (a *Agent) rememberSite(ctx context.Context) error {
	for pause.Aligned(ctx, siteInterval) == nil {
		servers := a.sites.poller.Servers()
		next := *a.sites.known.Load()
		next.HadPeers = next.HadPeers || len(a.members.all()) > 1

		if len(servers) > 0 {
			next.Seeds = slices.DeleteFunc(a.sites.poller.Seeds(), func(s string) bool { return s == a.addrs.gossip })
		}
		if slices.ContainsFunc(servers, func(m api.Member) bool { return m.ID != a.NodeID() }) {
			next.Servers = nil
			for _, m := range servers {
				next.Servers = append(next.Servers, m.PeerAddr)
			}
		}

		a.sites.known.Store(&next)
		a.conditions.Observe(state.ConditionMaintenanceFailing, "save the servers' addresses", a.saveSite())
	}
	return ctx.Err()
}

func (a *Agent) siteSeeds() []string { return a.sites.known.Load().Seeds }

// publicSeeds returns the other responding servers, in memberlist's form ID/ADDRESS.
func (a *Agent) publicSeeds() (seeds []string) {
	for _, m := range a.sites.poller.Servers() {
		if m.PublicAddress != "" && m.Status == api.MemberAlive && m.ID != a.NodeID() {
			seeds = append(seeds, m.ID+"/"+net.JoinHostPort(m.PublicAddress, strconv.Itoa(m.Port)))
		}
	}
	return seeds
}

// publicContacts adds a public node that is not ready to publicSeeds. It may not know where the servers have moved.
func (a *Agent) publicContacts() []string {
	seeds := a.publicSeeds()
	if a.server == nil || a.passive() || len(missingSeeds(a.members.public, seeds)) > 0 {
		return seeds
	}

	var absent []string
	_, port := splitAddr(a.addrs.gossip)
	for n := range a.server.Store().Snapshot().Nodes() {
		if n.PublicAddress != "" && n.Status != state.NodeStatusReady && !n.Removed() && a.members.NameOf(n.ID) == "" {
			absent = append(absent, n.ID+"/"+net.JoinHostPort(n.PublicAddress, strconv.Itoa(port)))
		}
	}
	if len(absent) == 0 {
		return seeds
	}
	return append(seeds, absent[rand.IntN(len(absent))])
}
