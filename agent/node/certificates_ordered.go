package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network/proxy"
)

// ordered are the certificates that the cluster has ordered. They are kept in a file for root alone, beside the node's
// key that would fetch them: a node that starts without servers still answers with them.
type ordered struct {
	file  string
	peers *peers.Peers
	log   hclog.Logger
	index atomic.Uint64 // at which they last changed, as a server has said
	news  chan struct{}
	has   api.NodeCertificates // touched by run alone
	now   atomic.Pointer[proxy.Ordered]
}

func openOrdered(file string, to *peers.Peers, log hclog.Logger) *ordered {
	o := &ordered{file: file, peers: to, log: log, news: make(chan struct{}, 1)}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &o.has)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.has = api.NodeCertificates{}
		log.Warn("cannot read the certificates that this node had; the servers have them", "error", err)
	}
	o.settle()
	return o
}

// hear notes at which index they last changed.
func (o *ordered) hear(index uint64) {
	if o.index.Swap(index) == index {
		return
	}
	select {
	case o.news <- struct{}{}:
	default:
	}
}

// run fetches what changes, and calls changed then, until ctx ends.
func (o *ordered) run(ctx context.Context, changed func()) error {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.news:
		case <-again:
		}
		again = nil
		if err := o.fetch(ctx); err != nil {
			o.log.Debug("cannot get the cluster's certificates yet", "error", err)
			again = time.After(time.Second)
			continue
		}
		if err := o.save(); err != nil {
			o.log.Warn("cannot keep the cluster's certificates for the next start", "error", err)
		}
		o.settle()
		changed()
	}
}

func (o *ordered) fetch(ctx context.Context) error {
	req := &api.CertificatesRequest{Index: o.index.Load(), Has: map[string]string{}}
	for host, c := range o.has.Hosts {
		req.Has[host] = c.Serial
	}
	return o.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		got, err := peer.NodeCertificates(ctx, req)
		if err != nil {
			return err
		}
		for host, c := range got.Hosts {
			old := o.has.Hosts[host]
			if c.Key == nil {
				old.Wanted = c.Wanted
				got.Hosts[host] = old
			}
		}
		o.has = *got
		return nil
	})
}

// settle makes of them what the edge is told.
func (o *ordered) settle() {
	next := &proxy.Ordered{Pairs: map[string]proxy.Pair{}, Thumbprints: map[string]string{}}
	for host, c := range o.has.Hosts {
		if c.Key != nil {
			next.Pairs[host] = proxy.Pair{Cert: c.Chain, Key: c.Key}
		}
		if c.Wanted {
			next.Thumbprints[host] = o.has.Thumbprint
		}
	}
	o.now.Store(next)
}

func (o *ordered) save() error {
	text, err := json.Marshal(o.has)
	if err != nil {
		return err
	}
	if err := os.WriteFile(o.file+".tmp", text, 0o600); err != nil {
		return err
	}
	return os.Rename(o.file+".tmp", o.file)
}
