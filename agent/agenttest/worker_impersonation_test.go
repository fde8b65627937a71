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
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// certifiedHosts returns the hosts in a certificate, except for loopback.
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

// webHosts requests an HTTPS certificate with a member's key, and returns the hosts in it.
func (c *workerCluster) webHosts(n *Node) []string {
	keys := c.loadKeys(n)
	public, _ := keys.PublicKey()
	web, _ := keys.WebPublicKey()
	got, err := c.peer(n, c.follower).MemberKeys(c.t.Context(),
		&api.KeysRequest{NodeID: n.ID(), Name: c.leader.Name, Server: true, PublicKey: public, WebKey: web})
	if err != nil || got.Server || got.RecoveryCode != "" {
		c.t.Fatalf("the keys of worker %s: %+v, %v", n.Name, got, err)
	}
	return certifiedHosts(c.t, got.WebCertificate)
}

// TestWorkerCertificateHasOwnHosts checks that a worker gets no certificate for an address that it merely reports, and
// cannot register with the name or address of another node.
func TestWorkerCertificateHasOwnHosts(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		time.Sleep(5 * time.Second)
		own := []string{c.thief.Name, c.thief.Host.IP()}
		if got := certifiedHosts(t, c.loadKeys(c.thief).WebCertificate); !slices.Equal(got, own) {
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
		for name, change := range map[string]func(n *state.Node){
			"name":    func(n *state.Node) { n.Name = c.victim.Name },
			"address": func(n *state.Node) { n.PeerAddr = c.victim.Host.IP() + ":4647" },
		} {
			if err := register(change); !errors.Is(err, api.ErrConflict) {
				t.Errorf("registering with the %s of another node: got %v, want a conflict", name, err)
			}
		}
	})
}

// TestWorkerJoinsUnderOtherName checks that the name that a worker joins with is certified only if it belongs to that
// worker.
func TestWorkerJoinsUnderOtherName(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		for _, name := range []string{"N1", c.victim.Name, c.leader.Host.IP(), "bank.example.com"} {
			if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
				t.Fatal(err)
			}
			n := c.Add(false)
			n.Name = name
			n.Start()
			c.Eventually(time.Minute, func() error {
				if len(c.loadKeys(n).WebCertificate) == 0 {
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

// TestEnrolWithServersPublicKey checks that a worker invitation and a server's public key are not enough to obtain the
// recovery code.
func TestEnrolWithServersPublicKey(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		if err := c.invite(api.InvitationRequest{Role: state.RoleWorker}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(time.Minute, func() error {
			if c.loadKeys(c.follower).RecoveryCode == "" {
				return errors.New("the server has no recovery code")
			}
			return nil
		})
		invitation, _ := trust.ParseToken(c.token)
		public, _ := c.loadKeys(c.follower).PublicKey()
		got, err := c.peer(c.thief, c.leader).Enrol(t.Context(), &api.EnrolRequest{
			Invitation: invitation.ID, Secret: invitation.Secret, NodeID: c.follower.ID(), PublicKey: public})
		if err == nil && got.RecoveryCode != "" {
			t.Error("the response has the recovery code")
		}
	})
}

// impersonate stops an agent and serves h on its peer port with its key.
func (c *workerCluster) impersonate(n *Node, h http.HandlerFunc) {
	keys := c.loadKeys(n)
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

// TestWorkerPosesAsServer checks that a worker that claims in gossip to be a server of a later epoch cannot stop any
// server. It must not receive a user's token, either as a supposed server or with a request for its own allocation.
func TestWorkerPosesAsServer(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		own, ip := c.createNodeData(c.thief), c.thief.Host.IP()
		token, err := c.root.CreateACLToken(t.Context(),
			&api.ACLTokenRequest{Name: "admin", Policies: []string{"management"}})
		if err != nil {
			t.Fatal(err)
		}
		tags := gossip.Tags{Name: "posing", ClusterID: c.leader.agent.Self().ClusterID, Server: true,
			PeerAddr: ip + ":4647", Level: state.MaxLevel, Bootstrapped: true, Epoch: "later", Generation: 99}
		cfg := gossip.DefaultConfig()
		cfg.Name, cfg.Tags, cfg.Keys = "posing", tags, gossip.Keys{List: c.loadKeys(c.thief).GossipKeys}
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
			t.Error("the request for the worker's allocation did not reach the worker")
		}
		c.Always(time.Minute, func() error {
			if status, text := c.getAs(token.SecretID, c.victim, "/v1/jobs?stale"); status != http.StatusOK {
				return errors.New(text)
			}
			return c.checkVoters(2)
		})
	})
}

// TestTransferWithoutAuthorization checks that a node refuses to send its data while no server responds.
func TestTransferWithoutAuthorization(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		own := c.createNodeData(c.victim)
		thief := c.peer(c.thief, c.victim)
		c.leader.Stop()
		c.follower.Stop()
		if _, err := thief.ReadVolume(t.Context(), own.volume.Dir); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("without servers: %v", err)
		}
	})
}

// TestServerRefusesRelayedRequest checks that a server rejects a forwarded node protocol request.
func TestServerRefusesRelayedRequest(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		for via, want := range map[string]string{"": "", c.thief.ID(): api.CodeForbidden} {
			if code, text := c.requestAsThief(c.leader, http.MethodPut, "/v1/node-protocol/network",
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

// requestAs sends a user's request to an agent. For a stream, it returns the data that arrives within a few seconds.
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
