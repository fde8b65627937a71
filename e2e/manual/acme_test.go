package manual

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/internal/testing/need"
)

const (
	publicSection  = "access.md: A public certificate"
	ingressSection = "ingress-certificates.md: Automatic certificates"
)

const pebbleConfig = `{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
	"certificate": "acme.pem", "privateKey": "acme.key", "httpPort": 80, "tlsPort": 443}}`

const acmeConfig = `ingress {
  acme {
    directory = "https://acme.test:14000/dir"
    ca_file   = "/var/lib/home/acme.pem"
  }
}`

// publicCertificates orders certificates for the API and for a job. A client that trusts only the ACME server's root
// checks them.
func publicCertificates(l *lab, s section) {
	m := l.form(asService, 3)
	ca := l.bootAs("acme")
	ca.resolve("drover.example.com", m[1])
	ca.resolve("shop.example.com", m[2])
	startPebble(ca)
	useACME(ca, m)
	for _, server := range m {
		server.sh("systemctl restart drover")
	}
	l.healthy(m...)

	const request = "curl --cacert root.pem https://drover.example.com:4646/v1/status/leader"
	m[0].follow(s.find(l.t, "drover operator certificate add"))
	ca.shows(request, ":4647")
	m[0].follow(s.find(l.t, "drover operator certificate list"), s.find(l.t, "drover operator certificate remove"))
	ca.shows("! "+request, "certificate")

	const certificate = "curl --cacert root.pem -o /dev/null -w '%{certs}' https://shop.example.com | grep -m1 Serial"
	m[0].sh(`sed -i '/hosts = /a tls = "auto"' ingress.nomad.hcl`)
	runShop(m[0])
	first := ca.shows(certificate, "Serial")
	l.values["<host>"] = "shop.example.com"
	m[0].follow(s.blockOf(l.t, "drover ingress certificates")...)
	ca.shows(fmt.Sprintf("%s | grep -vF '%s'", certificate, first), "Serial")
	l.healthy(m...)
}

// startPebble runs Pebble, Let's Encrypt's ACME test server, as acme.test. It writes two files to the home directory:
// acme.pem is Pebble's HTTPS certificate, and root.pem is the root of the certificates that it issues.
func startPebble(m *machine) {
	need.Program(m.lab.t, "pebble")
	m.writeCertificate("acme", "acme.test")
	m.lab.check(os.WriteFile(filepath.Join(m.Dir, "home", "pebble.json"), []byte(pebbleConfig), 0o600))
	m.resolve("acme.test", m)
	m.start("pebble.log", "PEBBLE_VA_NOSLEEP=1 exec pebble -config pebble.json")
	m.shows("curl --cacert acme.pem https://acme.test:15000/roots/0 | tee root.pem", "BEGIN CERTIFICATE")
}

// useACME configures servers to order their certificates from Pebble.
func useACME(ca *machine, servers []*machine) {
	for _, server := range servers {
		server.resolve("acme.test", ca)
		ca.copyTo(server, "acme.pem")
		server.sh("mkdir -p /etc/drover.d && echo '" + acmeConfig + "' >/etc/drover.d/acme.hcl")
	}
}

// writeCertificate writes a self-signed certificate to BASE.pem in the home directory, and its key to BASE.key.
func (m *machine) writeCertificate(base, host string) {
	public, key, err := ed25519.GenerateKey(nil)
	m.lab.check(err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: host}, DNSNames: []string{host},
		NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
	}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, public, key)
	der, keyErr := x509.MarshalPKCS8PrivateKey(key)
	m.lab.check(errors.Join(certErr, keyErr))
	for name, data := range map[string][]byte{
		base + ".pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		base + ".key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
	} {
		m.lab.check(os.WriteFile(filepath.Join(m.Dir, "home", name), data, 0o600))
	}
}
