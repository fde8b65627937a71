package agenttest

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// certifiedHosts are the hosts in a certificate beside loopback.
func certifiedHosts(t testing.TB, der []byte) []string {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	hosts := slices.DeleteFunc(cert.DNSNames, func(name string) bool { return name == "localhost" })
	for _, ip := range slices.DeleteFunc(cert.IPAddresses, net.IP.IsLoopback) {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// webHosts asks for an HTTPS certificate with a member's key.
func (c *workers) webHosts(n *Node) []string {
	keys := c.keysOf(n)
	public, _ := keys.PublicKey()
	web, _ := keys.WebPublicKey()
	got, err := c.peer(n, c.follower).MemberKeys(c.t.Context(),
		&api.KeysRequest{NodeID: n.ID(), Name: c.leader.Name, Server: true, PublicKey: public, WebKey: web})
	if err != nil || got.Server || got.RecoveryCode != "" {
		c.t.Fatalf("the keys of worker %s: %+v, %v", n.Name, got, err)
	}
	return certifiedHosts(c.t, got.WebCertificate)
}

// TestWorkerCertificateHasOwnHosts: a worker gets no certificate for an address that it merely reports, and cannot
// register under the name or at the address of another node.
func TestWorkerCertificateHasOwnHosts(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		time.Sleep(5 * time.Second)
		own := []string{c.thief.Name, c.thief.Host.IP()}
		if got := certifiedHosts(t, c.keysOf(c.thief).WebCertificate); !slices.Equal(got, own) {
			t.Errorf("an honest worker is certified for %v, want %v", got, own)
		}
		register := func(change func(n *state.Node)) error {
			view, _, err := c.root.Node(t.Context(), c.thief.ID(), api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			change(view.Node)
			_, err = c.peer(c.thief, c.leader).NodeRegister(t.Context(), &api.RegisterRequest{Node: view.Node})
			return err
		}
		for _, host := range []string{c.leader.Host.IP(), c.victim.Host.IP(), c.leader.Name, "10.0.0.99",
			"bank.example.com"} {
			if err := register(func(n *state.Node) { n.HTTPAddr = host + ":4646" }); err != nil {
				t.Fatal(err)
			}
			if got := c.webHosts(c.thief); !slices.Equal(got, own) {
				t.Errorf("a worker that reports %s is certified for %v, want %v", host, got, own)
			}
		}
		for what, change := range map[string]func(n *state.Node){
			"name":    func(n *state.Node) { n.Name = c.victim.Name },
			"address": func(n *state.Node) { n.PeerAddr = c.victim.Host.IP() + ":4647" },
		} {
			if err := register(change); !errors.Is(err, api.ErrConflict) {
				t.Errorf("a worker takes the %s of another: %v", what, err)
			}
		}
	})
}

// TestWorkerJoinsUnderOtherName: the name by which a worker joins is certified only if it is the worker's own.
func TestWorkerJoinsUnderOtherName(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		for _, name := range []string{"N1", c.victim.Name, c.leader.Host.IP(), "bank.example.com"} {
			if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
				t.Fatal(err)
			}
			n := c.Add(false)
			n.Name = name
			n.Start()
			c.Eventually(time.Minute, func() error {
				if len(c.keysOf(n).WebCertificate) == 0 {
					return errors.New("no certificate")
				}
				return nil
			})
			if got := c.webHosts(n); !slices.Equal(got, []string{n.Host.IP()}) {
				t.Errorf("a worker named %s is certified for %v", name, got)
			}
		}
	})
}

// TestEnrolWithServersPublicKey: an invitation for workers and a server's public key do not yield the recovery code.
func TestEnrolWithServersPublicKey(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error {
			if c.keysOf(c.follower).RecoveryCode == "" {
				return errors.New("the server has no recovery code")
			}
			return nil
		})
		invitation, _ := trust.ParseToken(c.token)
		public, _ := c.keysOf(c.follower).PublicKey()
		got, err := c.peer(c.thief, c.leader).Enrol(t.Context(), &api.EnrolRequest{
			Invitation: invitation.ID, Secret: invitation.Secret, NodeID: c.follower.ID(), PublicKey: public})
		if err == nil && got.RecoveryCode != "" {
			t.Error("the response has the recovery code")
		}
	})
}

// impersonate replaces an agent by a handler on its peer port that has its key.
func (c *workers) impersonate(n *Node, h http.HandlerFunc) {
	keys := c.keysOf(n)
	n.Stop()
	l, err := n.Host.Listen(c.t.Context(), n.Host.IP()+":4647")
	if err != nil {
		c.t.Fatal(err)
	}
	srv := &http.Server{Handler: h}
	go func() { _ = srv.Serve(keyedListener{l, c.t, keys}) }()
	c.t.Cleanup(func() { _ = srv.Close() })
}

type keyedListener struct {
	net.Listener
	t    testing.TB
	keys *trust.Member
}

func (l keyedListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if conn, err := l.keys.Accept(l.t.Context(), raw); err == nil {
			return conn, nil
		}
		_ = raw.Close()
	}
}

// TestWorkerPosesAsServer: a worker that claims in gossip to be a server of a later history stops no server, and
// receives no user's token: neither as such, nor with a request for its own allocation.
func TestWorkerPosesAsServer(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		own, ip := c.furnish(c.thief), c.thief.Host.IP()
		token, err := c.root.CreateACLToken(t.Context(),
			&api.ACLTokenRequest{Name: "admin", Policies: []string{"management"}})
		if err != nil {
			t.Fatal(err)
		}
		tags := gossip.Tags{Name: "posing", ClusterID: c.leader.agent.Self().ClusterID, Server: true,
			PeerAddr: ip + ":4647", Level: state.MaxLevel, Bootstrapped: true, Epoch: "later", Generation: 99}
		cfg := gossip.DefaultConfig()
		cfg.Name, cfg.Tags, cfg.Keys = "posing", tags, gossip.Keys{List: c.keysOf(c.thief).GossipKeys}
		cfg.BindAddr = ip
		cfg.BindPort = 4700
		cfg.AdvertiseAddr = ip
		cfg.AdvertisePort = 4700
		cfg.Logger = hclog.NewNullLogger()
		cfg.Listen = func() (memberlist.Transport, error) { return c.thief.Host.GossipTransport(ip + ":4700") }
		asked := make(chan string, 1000)
		c.impersonate(c.thief, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get(api.TokenHeader); got != "" {
				t.Errorf("the worker has received a token with %s", r.URL.Path)
			}
			if r.URL.Path == "/v1/client/allocation/"+own.alloc.ID+"/stats" {
				asked <- r.URL.Path
			}
			_, _ = fmt.Fprintf(w, `{"NodeID": "posing", "Level": 3}`)
		})
		g, err := gossip.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		if _, err := g.Join(t.Context(), []string{c.leader.Host.IP() + ":4648"}); err != nil {
			t.Fatal(err)
		}
		c.getAs(token.SecretID, c.leader, "/v1/client/allocation/"+own.alloc.ID+"/stats")
		if len(asked) == 0 {
			t.Error("the worker was not asked about its allocation")
		}
		c.Always(time.Minute, func() error {
			if status, text := c.getAs(token.SecretID, c.victim, "/v1/jobs?stale"); status != http.StatusOK {
				return errors.New(text)
			}
			return c.voters(2)
		})
	})
}

// TestTransferWithoutDecision: a node keeps its data while no server responds, and hands it out as before while the
// servers are of level 3 and lack the route that decides.
func TestTransferWithoutDecision(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		own := c.furnish(c.victim)
		thief := c.peer(c.thief, c.victim)
		c.leader.Stop()
		c.follower.Stop()
		if _, err := thief.ReadVolume(t.Context(), own.volume.Dir); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("without servers: %v", err)
		}
		c.impersonate(c.leader, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set(api.HeaderError, api.CodeNoRoute)
			w.WriteHeader(http.StatusNotFound)
			_, _ = fmt.Fprintf(w, `{"Code": %q, "Message": "there is no such path"}`, api.CodeNoRoute)
		})
		archive, err := thief.ReadVolume(t.Context(), own.volume.Dir)
		if err != nil {
			t.Fatalf("with servers of level 3: %v", err)
		}
		_ = archive.Close()
	})
}

// TestServerRefusesRelayedRequest: workers of level 3 forward what other workers send them, with their own key.
func TestServerRefusesRelayedRequest(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workers) {
		for via, want := range map[string]string{"": "", c.thief.ID(): api.CodeForbidden} {
			if code, text := c.steal(c.leader, http.MethodPut, "/v1/node-protocol/network",
				api.NetworkRequest{NodeID: c.thief.ID()}, http.Header{api.HeaderForwarded: {via}}); code != want {
				t.Errorf("forwarded by %q: got %q, want %q: %.200q", via, code, want, text)
			}
		}
	})
}

// getAs sends a user's GET request to an agent.
func (c *Cluster) getAs(token string, at *Node, path string) (status int, text string) {
	return c.requestAs(token, at, http.MethodGet, path, nil)
}

// requestAs sends a user's request to an agent. Of a stream it returns what arrives in a few seconds.
func (c *Cluster) requestAs(token string, at *Node, method, path string, body io.Reader) (status int, text string) {
	tr := &http.Transport{DialContext: c.dialAsUser}
	defer tr.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(c.t.Context(), 8*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+at.Host.IP()+":4646"+path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set(api.TokenHeader, token)
	res, err := tr.RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	data, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(data)
}

func (c *Cluster) dialAsUser(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.admin.Dial(ctx, addr)
}
