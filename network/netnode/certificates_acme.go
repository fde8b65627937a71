package netnode

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// acmeCerts holds the certificates that the cluster has obtained through ACME. They are cached on disk so that a node
// can serve them when it starts without reaching a server. Only root can read the cache, which is stored next to the
// node key that would allow fetching them anyway.
type acmeCerts struct {
	file    string
	peers   *peers.Peers
	log     hclog.Logger
	index   atomic.Uint64 // Raft index of the last change, as reported by a server
	changed chan struct{}
	cached  api.NodeCertificates // accessed only by run
	current atomic.Pointer[proxy.Ordered]
}

func openACMECerts(file string, to *peers.Peers, log hclog.Logger) *acmeCerts {
	a := &acmeCerts{file: file, peers: to, log: log, changed: make(chan struct{}, 1)}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &a.cached)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.cached = api.NodeCertificates{}
		log.Warn("cannot read cached ACME certificates; fetching them from the servers", "error", err)
	}
	a.publish()
	return a
}

// setIndex records the index at which the certificates last changed, and triggers a fetch if the index is new.
func (a *acmeCerts) setIndex(index uint64) {
	if a.index.Swap(index) == index {
		return
	}
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// run fetches updated certificates until ctx is canceled. It calls onUpdate after each update.
func (a *acmeCerts) run(ctx context.Context, onUpdate func()) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.changed:
		case <-retry:
		}
		retry = nil
		err := a.fetch(ctx)
		condition.ObserveWork(ctx, state.ConditionCertificatesFailing, "fetch the ingress certificates", err)
		if err != nil {
			a.log.Debug("cannot fetch ACME certificates; retrying", "error", err)
			retry = time.After(time.Second)
			continue
		}
		if err := a.save(); err != nil {
			// No condition: DiskFailing covers the data directory.
			a.log.Warn("cannot cache ACME certificates on disk", "error", err)
		}
		a.publish()
		onUpdate()
	}
}

func (a *acmeCerts) fetch(ctx context.Context) error {
	req := &api.CertificatesRequest{Index: a.index.Load(), Has: map[string]string{}}
	for host, c := range a.cached.Hosts {
		req.Has[host] = c.Serial
	}
	return a.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		got, err := peer.NodeCertificates(ctx, req)
		if err != nil {
			return err
		}
		for host, c := range got.Hosts {
			old := a.cached.Hosts[host]
			if c.Key == nil {
				old.Wanted = c.Wanted
				got.Hosts[host] = old
			}
		}
		a.cached = *got
		return nil
	})
}

// publish converts the certificates to the form that the edge process uses and makes them current.
func (a *acmeCerts) publish() {
	next := &proxy.Ordered{Pairs: map[string]proxy.Pair{}, Thumbprints: map[string]string{}}
	for host, c := range a.cached.Hosts {
		if c.Key != nil {
			next.Pairs[host] = proxy.Pair{Cert: c.Chain, Key: c.Key}
		}
		if c.Wanted {
			next.Thumbprints[host] = a.cached.Thumbprint
		}
	}
	a.current.Store(next)
}

func (a *acmeCerts) save() error {
	text, err := json.Marshal(a.cached)
	if err != nil {
		return err
	}
	return atomicfile.Write(a.file, text, atomicfile.Options{})
}
