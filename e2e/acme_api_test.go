package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

const apiHost = "drover.test"

// TestAPICertificate: servers that run no work order a certificate for the API, in a cluster without ingress routes.
func TestAPICertificate(t *testing.T) {
	t.Parallel()
	ca := &pebble{dir: t.TempDir()}
	h := form(t, testbed.Options{Servers: 2, Clients: 1, ServersOnly: true, Driver: testbed.DriverExec,
		ConfigFor: func(host net.IP) string {
			return fmt.Sprintf(`ingress {
  acme {
    directory = "https://%s:14000/dir"
    ca_file   = %q
  }
}`, host, ca.file("cert.pem"))
		}})
	roots := ca.start(t, h.Wire.HostIP())
	via := h.Nodes[0]
	worker := h.Nodes[2]

	says(t, command(t, via, 1, "operator", "certificate", "add", apiHost), "the authority says")
	says(t, command(t, via, 0, "operator", "certificate", "list"), apiHost, "failed")
	out, _ := via.Drover(t.Context(), "health")
	says(t, out, apiHost+": has no certificate", "drover operator certificate add "+apiHost)

	ca.names.Store(apiHost+".", h.Nodes[1].IP)
	orderForAPI(t, via)
	first := servedByAPI(t, roots, "", h.Nodes[:2])
	command(t, via, 0, "health")
	if _, err := apiCertificate(worker, &tls.Config{RootCAs: roots, ServerName: apiHost}); err == nil {
		t.Error("a worker has the certificate")
	}
	eventually(t, 10*time.Second, "port 80 is closed again", func(context.Context) error {
		if c, err := net.Dial("tcp", net.JoinHostPort(h.Nodes[1].IP.String(), "80")); err == nil {
			return errors.Join(errors.New("it is open"), c.Close())
		}
		return nil
	})
	pinnedClientWorks(t, via)

	command(t, via, 0, "operator", "raft", "transfer-leadership")
	orderForAPI(t, via)
	servedByAPI(t, roots, first, h.Nodes[:2])

	command(t, via, 0, "operator", "certificate", "remove", apiHost)
	eventually(t, 10*time.Second, "it is no longer served", func(context.Context) error {
		if _, err := apiCertificate(via, &tls.Config{RootCAs: roots, ServerName: apiHost}); err == nil {
			return errors.New("it is")
		}
		return nil
	})
}

// apiBehindIngress: the ingress proxy answers the challenge where it has port 80, and does not get the key.
func (s *secure) apiBehindIngress(t *testing.T, roots *x509.CertPool) {
	t.Helper()
	s.ca.names.Store(apiHost+".", s.h.Nodes[1].IP)
	orderForAPI(t, s.via)
	servedByAPI(t, roots, "", s.h.Nodes)
	s.renew(t, "late.test") // when nodes serve this, they have fetched the certificates again
	s.served(t, roots, "late.test", "")
	for _, n := range s.h.Nodes {
		var has api.NodeCertificates
		text, err := os.ReadFile(filepath.Join(n.Dir, "data", "client", "certificates.json"))
		if err := errors.Join(err, json.Unmarshal(text, &has)); err != nil {
			t.Fatal(err)
		}
		if c := has.Hosts[apiHost]; !c.Wanted || c.Key != nil {
			t.Errorf("the proxy of %s: answers challenges %v, has the key %v", n.Name, c.Wanted, c.Key != nil)
		}
	}
}

// orderForAPI tries twice: an order from before the name resolved may just be failing.
func orderForAPI(t *testing.T, via *testbed.Node) {
	t.Helper()
	if _, err := via.Drover(t.Context(), "operator", "certificate", "add", apiHost); err != nil {
		says(t, command(t, via, 0, "operator", "certificate", "add", apiHost), "has signed it")
	}
}

// apiCertificate returns the chain that a node's API presents.
func apiCertificate(n *testbed.Node, cfg *tls.Config) ([]*x509.Certificate, error) {
	c, err := tls.Dial("tcp", net.JoinHostPort(n.IP.String(), "4646"), cfg)
	if err != nil {
		return nil, err
	}
	return c.ConnectionState().PeerCertificates, c.Close()
}

// servedByAPI waits until the servers present one certificate other than old, and returns its serial number.
func servedByAPI(t *testing.T, roots *x509.CertPool, old string, servers []*testbed.Node) (serial string) {
	t.Helper()
	eventually(t, 20*time.Second, "the servers present the certificate", func(context.Context) error {
		for i, n := range servers {
			chain, err := apiCertificate(n, &tls.Config{RootCAs: roots, ServerName: apiHost})
			if err != nil {
				return err
			}
			got := chain[0].SerialNumber.String()
			if got == old || i > 0 && got != serial {
				return fmt.Errorf("%s presents certificate %s", n.Name, got)
			}
			serial = got
		}
		return nil
	})
	return serial
}

// pinnedClientWorks: a client that trusts only the cluster's CA is still offered that CA's certificate under the name.
func pinnedClientWorks(t *testing.T, n *testbed.Node) {
	t.Helper()
	chain, err := apiCertificate(n, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[len(chain)-1].Raw})
	c, err := api.New(api.Config{Addr: "https://" + apiHost, Authority: string(authority),
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(n.IP.String(), "4646"))
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// This server does not advertise the name, so the certificate that the cluster has signed does not list it.
	_, err = c.UIConfig(t.Context())
	if err == nil || !strings.Contains(err.Error(), "localhost") {
		t.Errorf("the Go client was not offered the cluster's certificate: %v", err)
	}
}
