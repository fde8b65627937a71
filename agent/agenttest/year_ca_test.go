package agenttest

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
)

// yearCA is an ACME server that issues certificates for 90 days from the true date, without challenges. It runs outside
// the bubble, and virtual time stands still while an agent waits for it.
type yearCA struct {
	server   *httptest.Server
	settings config.ACME
	date     atomic.Int64 // in Unix seconds
	down     atomic.Bool
	serials  atomic.Int64
	issued   sync.Map // *x509.Certificate by hexadecimal serial number
}

func newYearCA(t *testing.T) *yearCA {
	ca := &yearCA{}
	ca.server = httptest.NewUnstartedServer(ca)
	ca.server.StartTLS()
	t.Cleanup(ca.server.Close)

	ca.settings = config.ACME{Directory: ca.server.URL + "/directory", CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.server.Certificate().Raw})
	if err := os.WriteFile(ca.settings.CAFile, root, 0o600); err != nil {
		t.Fatal(err)
	}
	return ca
}

func (ca *yearCA) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if ca.down.Load() {
		panic(http.ErrAbortHandler)
	}

	base := "https://" + req.Host
	w.Header().Set("Replay-Nonce", "nonce")
	w.Header().Set("Location", base+"/order")
	w.Header().Set("Connection", "close") // an open connection would stop virtual time
	switch req.URL.Path {
	case "/new-order":
		w.WriteHeader(http.StatusCreated)
		fallthrough
	case "/order":
		fmt.Fprintf(w, `{"status": "ready", "finalize": "%s/finalize"}`, base)
	case "/finalize":
		serial, err := ca.issue(req.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, `{"status": "valid", "certificate": "%s/certificate?%s"}`, base, serial)
	case "/certificate":
		_ = pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: ca.certificate(req.URL.RawQuery).Raw})
	default:
		fmt.Fprintf(w, `{"newNonce": "%s/nonce", "newAccount": "%[1]s/account", "newOrder": "%[1]s/new-order"}`, base)
	}
}

func (ca *yearCA) issue(body io.Reader) (serial string, err error) {
	request, err := readSigningRequest(body)
	if err != nil {
		return "", err
	}

	now := time.Unix(ca.date.Load(), 0)
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(ca.serials.Add(1)), DNSNames: request.DNSNames,
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(90 * day), AuthorityKeyId: []byte("CA"),
	}
	key := ca.server.TLS.Certificates[0].PrivateKey
	cert.Raw, err = x509.CreateCertificate(rand.Reader, cert, ca.server.Certificate(), request.PublicKey, key)
	serial = cert.SerialNumber.Text(16)
	ca.issued.Store(serial, cert)
	return serial, err
}

// certificate returns nil for an unknown serial number.
func (ca *yearCA) certificate(serial string) *x509.Certificate {
	stored, _ := ca.issued.Load(serial)
	cert, _ := stored.(*x509.Certificate)
	return cert
}

func readSigningRequest(body io.Reader) (*x509.CertificateRequest, error) {
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}

	for _, field := range []string{"payload", "csr"} { // one is nested in the other
		var object map[string]string
		if err := json.Unmarshal(data, &object); err != nil {
			return nil, err
		}
		if data, err = base64.RawURLEncoding.DecodeString(object[field]); err != nil {
			return nil, err
		}
	}
	return x509.ParseCertificateRequest(data)
}
